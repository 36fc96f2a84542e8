package main

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// tally counts what the clients of one endpoint have received.
type tally struct {
	// Reads counts only linearizable reads of the current revision.
	Reads     int `json:"reads"`
	PastReads int `json:"pastReads"`
	// Writes counts single puts and deletions.
	Writes       int `json:"writes"`
	Transactions int `json:"transactions"`
	// Leases counts grants and revocations.
	Leases int `json:"leases"`
	Events int `json:"events"`
	Failed int `json:"failed"`
	// MemberIDs has the ids in the headers of the answers, in decimal.
	MemberIDs []string `json:"memberIds"`
}

// isEnough asks for few requests about leases, because etcd's traffic has about one in a hundred.
func (t tally) isEnough() bool {
	return t.Reads >= 50 && t.PastReads >= 10 && t.Writes >= 30 && t.Transactions >= 15 &&
		t.Leases >= 2 && t.Events >= 100
}

func tallyOf(reports []report.ClientReport) (t tally) {
	for _, client := range reports {
		t.Events += client.WatchEventCount()
		for _, op := range client.KeyValue {
			t.add(op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse))
		}
	}
	return t
}

func (t *tally) add(request model.EtcdRequest, response model.MaybeEtcdResponse) {
	switch {
	case response.Error != "":
		t.Failed++
		return
	case request.Type == model.Range && request.Range.Revision == 0:
		t.Reads++
	case request.Type == model.Range:
		t.PastReads++
	case request.Type == model.LeaseGrant || request.Type == model.LeaseRevoke:
		t.Leases++
	case len(request.Txn.Conditions) > 0 || len(request.Txn.OperationsOnSuccess) > 1:
		t.Transactions++
	default:
		t.Writes++
	}
	if id := fmt.Sprint(uint64(response.MemberID)); !slices.Contains(t.MemberIDs, id) {
		t.MemberIDs = append(t.MemberIDs, id)
	}
}
