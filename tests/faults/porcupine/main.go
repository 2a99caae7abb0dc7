// Checks that histories of keys are linearizable: `porcupine DIAGRAM.html`.
//
// The standard input has one JSON object for each key. The program stops at the first key that fails, writes a
// diagram of its history, and exits with 1. Otherwise it prints the number of operations.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// Limit of the search for one key. A search that reaches it fails, because it has shown nothing.
const searchTimeout = time.Minute

type keyHistory struct {
	Key        string
	Operations []operation
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: porcupine DIAGRAM.html < HISTORIES")
	}
	input := json.NewDecoder(os.Stdin)
	input.DisallowUnknownFields()
	count := 0
	for {
		var history keyHistory
		if err := input.Decode(&history); err == io.EOF {
			break
		} else if err != nil {
			log.Fatalf("read a history: %v", err)
		}
		if err := check(history.Operations, os.Args[1]); err != nil {
			log.Fatalf("the history of %s %v", history.Key, err)
		}
		count += len(history.Operations)
	}
	fmt.Println(count)
}

func check(operations []operation, diagram string) error {
	result, orders := porcupine.CheckOperationsVerbose(model, timeline(operations), searchTimeout)
	if result == porcupine.Ok {
		return nil
	}
	verdict := "is not linearizable"
	if result == porcupine.Unknown {
		verdict = fmt.Sprintf("is undecided after %v", searchTimeout)
	}
	if err := porcupine.VisualizePath(model, orders, diagram); err != nil {
		return fmt.Errorf("%s; write the diagram: %w", verdict, err)
	}
	return fmt.Errorf("%s: see %s", verdict, diagram)
}
