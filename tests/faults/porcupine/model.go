package main

import (
	"fmt"
	"math"

	"github.com/anishathalye/porcupine"
)

// Value of a key without an object.
const absent = "absent"

// Status of a write that may take effect at any later time, or never.
const unknown = 0

// Request and response, as `Operation` in linearizability.py describes them.
type operation struct {
	Method   string
	Value    string
	Expected *string
	Status   int
	StartNs  int64 `json:"start_ns"`
	EndNs    int64 `json:"end_ns"`
}

// Model of the current version of one key, in the dialect `aws`. The state is the number of the stored body.
var model = porcupine.Model{
	Init: func() any { return absent },
	Step: func(state, input, _ any) (bool, any) {
		return input.(operation).apply(state.(string))
	},
	DescribeOperation: func(input, _ any) string { return input.(operation).String() },
}

// Returns whether the response is right for a key with the value `stored`, and the value afterwards.
func (o operation) apply(stored string) (bool, string) {
	switch {
	case o.Method == "GET":
		return o.Value == stored, stored
	case o.Expected == nil, *o.Expected == stored:
		return o.Status == unknown || o.Status/100 == 2, o.Value
	case stored == absent:
		return o.Status == unknown || o.Status == 404, stored
	default:
		return o.Status == unknown || o.Status == 412, stored
	}
}

func (o operation) String() string {
	condition, status := "", "unknown"
	if o.Expected != nil {
		condition = fmt.Sprintf(" if %s", *o.Expected)
	}
	if o.Status != unknown {
		status = fmt.Sprint(o.Status)
	}
	return fmt.Sprintf("%s %s%s: %s", o.Method, o.Value, condition, status)
}

// Converts operations that are sorted by their start. Those that overlap get different rows of the diagram.
func timeline(operations []operation) []porcupine.Operation {
	var history []porcupine.Operation
	var rowEnds []int64
	for _, o := range operations {
		end := o.EndNs
		if o.Status == unknown {
			// A write that never took effect is ordered after all others.
			end = math.MaxInt64
		}
		row := 0
		for row < len(rowEnds) && rowEnds[row] >= o.StartNs {
			row++
		}
		if row == len(rowEnds) {
			rowEnds = append(rowEnds, end)
		}
		rowEnds[row] = end
		history = append(history, porcupine.Operation{ClientId: row, Input: o, Call: o.StartNs, Return: end})
	}
	return history
}
