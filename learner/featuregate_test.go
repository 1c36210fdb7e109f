package learner_test

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestFeatureGateChoosesJoinerByStageAndSetting(t *testing.T) {
	for name, tc := range map[string]struct {
		stage   learner.Stage
		set     string
		learner bool
		refused bool
	}{
		"alpha is off":                                  {stage: learner.Alpha},
		"alpha can be switched on":                      {stage: learner.Alpha, set: "EtcdLearnerMode=true", learner: true},
		"beta is on":                                    {stage: learner.Beta, learner: true},
		"beta can be switched off":                      {stage: learner.Beta, set: "EtcdLearnerMode=false"},
		"GA is on":                                      {stage: learner.GA, learner: true},
		"GA accepts true":                               {stage: learner.GA, set: "EtcdLearnerMode=true", learner: true},
		"GA cannot be switched off":                     {stage: learner.GA, set: "EtcdLearnerMode=false", learner: true, refused: true},
		"other features are ignored":                    {stage: learner.Alpha, set: "Other=x,EtcdLearnerMode=1", learner: true},
		"a list may have spaces":                        {stage: learner.Beta, set: "Other=true, EtcdLearnerMode=0"},
		"a non-boolean value is rejected":               {stage: learner.Beta, set: "EtcdLearnerMode=maybe", learner: true, refused: true},
		"a missing value is rejected":                   {stage: learner.Beta, set: "EtcdLearnerMode", learner: true, refused: true},
		"a longer name with the same prefix is ignored": {stage: learner.Beta, set: "EtcdLearnerModeX=false", learner: true},
	} {
		t.Run(name, func(t *testing.T) {
			gate, err := learner.NewFeatureGate(tc.stage)
			require.NoError(t, err)
			if tc.set != "" {
				err = gate.Set(tc.set)
				var input *member.InputError
				assert.Equal(t, tc.refused, err != nil)
				assert.Equal(t, tc.refused, errors.As(err, &input))
			}
			assert.Equal(t, tc.learner, gate.Enabled())
			j, err := gate.NewJoiner(clustertest.New("http://10.0.0.1:2380"), "new", member.Config{})
			require.NoError(t, err)
			if tc.learner {
				assert.IsType(t, (*learner.LearnerJoiner)(nil), j)
			} else {
				assert.IsType(t, (*member.VotingJoiner)(nil), j)
			}
		})
	}
}

func TestFeatureGateRejectsUnknownStage(t *testing.T) {
	_, err := learner.NewFeatureGate("gamma")
	require.ErrorContains(t, err, "stage")
}

func TestFeatureGateWorksAsFlagValue(t *testing.T) {
	gate, err := learner.NewFeatureGate(learner.Alpha)
	require.NoError(t, err)
	flags := flag.NewFlagSet("installer", flag.ContinueOnError)
	flags.Var(gate, "feature-gates", "")
	require.NoError(t, flags.Parse([]string{"-feature-gates", "EtcdLearnerMode=true"}))
	assert.True(t, gate.Enabled())
	assert.Equal(t, "EtcdLearnerMode=true", gate.String())
}

func TestFeatureGateIsUnchangedByPartlyInvalidList(t *testing.T) {
	for _, stage := range []learner.Stage{learner.Alpha, learner.Beta, learner.GA} {
		for _, set := range []string{"EtcdLearnerMode=%t,EtcdLearnerMode=oops", "EtcdLearnerMode=%t,EtcdLearnerMode", "Other=x, EtcdLearnerMode=%t ,EtcdLearnerMode="} {
			gate, err := learner.NewFeatureGate(stage)
			require.NoError(t, err)
			before := gate.Enabled()
			require.Error(t, gate.Set(fmt.Sprintf(set, !before)), set)
			assert.Equal(t, before, gate.Enabled(), set)
		}
	}
}

func TestFeatureGateReturnsUntypedNilJoinerOnError(t *testing.T) {
	for _, stage := range []learner.Stage{learner.Alpha, learner.GA} {
		gate, err := learner.NewFeatureGate(stage)
		require.NoError(t, err)
		j, err := gate.NewJoiner(nil, "new", member.Config{})
		require.Error(t, err)
		assert.True(t, j == nil, "%T", j) //nolint:testifylint // assert.Nil also accepts a typed nil pointer
	}
}

func TestFeatureGateAppliesOrRefusesOtherSpellings(t *testing.T) {
	for _, tt := range []struct {
		stage       learner.Stage
		value       string
		on, refused bool
	}{
		{learner.Alpha, "etcdLearnerMode=true", true, false},
		{learner.Alpha, "Other=false, ETCDLEARNERMODE = TRUE", true, false},
		{learner.Alpha, "true,EtcdLearnerMode=true", true, false},
		{learner.Alpha, "etcdlearnermode", false, true},
		{learner.Alpha, "true", false, true},
		{learner.Alpha, "Other=true, 1", false, true},
		{learner.Alpha, "false", false, false},
		{learner.Alpha, "EtcdLearnerMode:true", false, true},
		{learner.Alpha, `"EtcdLearnerMode=true"`, false, true},
		{learner.Alpha, "--feature-gates=EtcdLearnerMode=true", false, true},
		{learner.Alpha, "Other=true EtcdLearnerMode=true", false, true},
		{learner.Alpha, "EtcdLearnerModeV2=true,NoEtcdLearnerMode=true", false, false},
		{learner.Beta, "EtcdLearnerMode:true", true, false},
		{learner.Beta, "EtcdLearnerMode=false,EtcdLearnerMode=true", true, false},
		{learner.GA, "EtcdLearnerMode:false", true, false},
		{learner.Beta, "etcdlearnermode=false", false, false},
		{learner.Beta, "False", true, true},
		{learner.Beta, "true", true, false},
		{learner.GA, "etcdlearnermode=false", true, false},
		{learner.GA, "false", true, false},
	} {
		gate, err := learner.NewFeatureGate(tt.stage)
		require.NoError(t, err)
		assert.Equal(t, tt.refused, gate.Set(tt.value) != nil, "%+v", tt)
		assert.Equal(t, tt.on, gate.Enabled(), "%+v", tt)
	}
}

func TestFeatureGateIsPflagValueWithTypeOfKubernetes(t *testing.T) {
	var value interface {
		flag.Value
		Type() string
	} = new(learner.FeatureGate)
	assert.Equal(t, "mapStringBool", value.Type())
}

func TestZeroFeatureGateAddsVoter(t *testing.T) {
	joiner, err := new(learner.FeatureGate).NewJoiner(clustertest.NewInstant(a), "b", member.Config{})
	require.NoError(t, err)
	assert.IsType(t, new(member.VotingJoiner), joiner)
}

// embed.StartEtcd of a second voter waits seven seconds for the first member, which has no quorum.
func TestStartHookIsBlamedOnlyIfItBlocksLongerThanUsualForItsJoinMethod(t *testing.T) {
	for _, tc := range []struct {
		stage  learner.Stage
		blocks time.Duration
		blamed bool
	}{
		{learner.Alpha, 7500 * time.Millisecond, false},
		{learner.Alpha, time.Minute, true},
		{learner.Beta, 7500 * time.Millisecond, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			fake, events := clustertest.New("http://a:2380"), ""
			fake.FaultAll(clustertest.OpStart, clustertest.Fault{Slow: tc.blocks})
			gate, err := learner.NewFeatureGate(tc.stage)
			require.NoError(t, err)
			joiner, err := gate.NewJoiner(fake, "b", member.Config{Start: fake.Start, Observe: func(e member.Event) { events += e.Text }})
			require.NoError(t, err)
			_, err = joiner.Join(t.Context(), "http://b:2380")
			require.NoError(t, err)
			assert.Equal(t, tc.blamed, strings.Contains(events, "cmd.Run"), "%+v", tc)
		})
	}
}
