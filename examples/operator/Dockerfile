FROM scratch
COPY operator /usr/local/bin/operator
ENV PATH=/usr/local/bin
