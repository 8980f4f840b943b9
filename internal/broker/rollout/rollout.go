// Package rollout updates the witness of a Helm release after its data nodes.
//
// Kubernetes updates two StatefulSets at once, so new pods that cannot start would leave one member of three. The chart therefore
// gives the witness a partition, below which Kubernetes keeps a pod at its current revision. A StatefulSet without pods takes the
// newest revision as its current one, so scaling it to zero and back updates the witness.
//
// Lowering the partition would need the right to change the pod template, and the value would outlast a rollback to a chart without
// the job. The strategy OnDelete is no choice either, because server-side apply cannot switch an existing StatefulSet to it.
package rollout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

const (
	checkEvery = 2 * time.Second
	// downAfter tells a witness that is down from one that restarts.
	downAfter = time.Minute
)

// statefulSet has the fields of that Kubernetes object that decide the next step.
type statefulSet struct {
	Metadata struct {
		Name, ResourceVersion string
		Generation            int64
	}
	Spec   struct{ Replicas int }
	Status struct {
		ObservedGeneration                       int64
		Replicas, UpdatedReplicas, ReadyReplicas int
	}
}

// isObserved reports whether the status describes the latest spec.
func (s statefulSet) isObserved() bool { return s.Status.ObservedGeneration >= s.Metadata.Generation }

func (s statefulSet) hasAllPods() bool { return s.isObserved() && s.Status.Replicas == s.Spec.Replicas }

func (s statefulSet) isUpdated() bool {
	return s.hasAllPods() && s.Status.UpdatedReplicas == s.Spec.Replicas
}

func (s statefulSet) isReady() bool {
	return s.hasAllPods() && s.Spec.Replicas > 0 && s.Status.ReadyReplicas == s.Spec.Replicas
}

// step is the next action. It follows from the StatefulSets, so a job can continue the work of another one, or run beside it.
type step int

const (
	awaitData step = iota
	stopWitness
	awaitStop
	startWitness
	awaitWitness
	finish
)

// chooseStep takes the time for which the witness has not been ready.
func chooseStep(data, witness statefulSet, unreadyFor time.Duration) step {
	switch {
	case witness.Spec.Replicas == 0 && witness.hasAllPods():
		return startWitness
	case witness.Spec.Replicas == 0:
		return awaitStop
	case witness.isUpdated() && witness.isReady():
		return finish
	case witness.isUpdated() || !witness.hasAllPods():
		return awaitWitness
	case data.isReady() && data.isUpdated():
		return stopWitness
	case data.isReady() && unreadyFor >= downAfter:
		// The witness has no vote to lose, and no data node can restart safely until it is back.
		return stopWitness
	}
	return awaitData
}

type updater struct {
	client                *Client
	dataName, witnessName string
	// readyAt is when the witness was last seen ready, or else when the update began.
	readyAt time.Time
}

// UpdateWitness returns when the pod of the StatefulSet witness is updated and ready. It prints each step to out.
func UpdateWitness(ctx context.Context, client *Client, data, witness string, out io.Writer) error {
	u := &updater{client: client, dataName: data, witnessName: witness, readyAt: time.Now()}
	var printed string
	for {
		taken, report, err := u.takeStep(ctx)
		if errors.Is(err, errRefused) {
			return err
		}
		if err != nil {
			report = fmt.Sprint("Retrying after an error: ", err)
		}
		if report != printed {
			fmt.Fprintln(out, report)
			printed = report
		}
		if taken == finish {
			return nil
		}
		if !cadence.Pause(ctx, checkEvery) {
			return fmt.Errorf("the update of the witness is not finished: %w", context.Cause(ctx))
		}
	}
}

// takeStep reads the witness first. An upgrade changes the data nodes first, so their state is then at least as new.
func (u *updater) takeStep(ctx context.Context) (taken step, report string, err error) {
	witness, err := u.client.readSet(ctx, u.witnessName)
	if err != nil {
		return awaitData, "", err
	}
	data, err := u.client.readSet(ctx, u.dataName)
	if err != nil {
		return awaitData, "", err
	}
	if witness.Status.ReadyReplicas > 0 {
		u.readyAt = time.Now()
	}
	taken = chooseStep(data, witness, time.Since(u.readyAt))
	switch taken {
	case awaitData:
		report = fmt.Sprintf("Waiting for the data nodes: %d of %d updated, %d ready", data.Status.UpdatedReplicas, data.Spec.Replicas, data.Status.ReadyReplicas)
	case stopWitness:
		report, err = "Stopping the outdated witness", u.client.scaleSet(ctx, witness, 0)
	case awaitStop:
		report = "Waiting for the witness to stop"
	case startWitness:
		report, err = "Starting the witness", u.client.scaleSet(ctx, witness, 1)
	case awaitWitness:
		report = "Waiting for the witness to become ready"
	case finish:
		report = "The witness is updated and ready"
	}
	return taken, report, err
}
