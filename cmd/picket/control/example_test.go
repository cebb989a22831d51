package control_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// The examples need a running daemon. They have no output comment, so go test compiles them without running them.

func ExampleClient_Status() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	status, err := control.NewClient("/run/picket/picket.sock").Status(ctx)
	if err != nil {
		log.Print(err)
		return
	}
	if status.Source != control.SourceLeader {
		fmt.Println("no leader has confirmed this status")
	}
	for _, group := range status.Groups {
		fmt.Println(group.Name, group.State, group.Owner)
	}
}

func ExampleClient_Operate() {
	op := control.Operation{
		Kind:  "group-move",
		ID:    strings.ToLower(rand.Text()),
		Group: "web",
		To:    "node2",
	}
	answer, err := control.NewClient("/run/picket/picket.sock").Operate(context.Background(), op)

	var apiErr *control.Error
	switch {
	case err == nil:
		fmt.Println(answer.Text)
	case errors.As(err, &apiErr) && apiErr.Class == control.ClassUnknown:
		fmt.Println("the move may still happen; retry only with the ID", op.ID)
	default:
		fmt.Println("the move failed:", err)
	}
}

func ExampleClient_Events() {
	client := control.NewClient("/run/picket/picket.sock")

	var last uint64
	err := client.Events(context.Background(), 0, true, func(e control.Event) error {
		fmt.Println(e.Time.Format(time.RFC3339), e.Kind, e.Text)
		last = e.Seq
		return nil
	})
	log.Printf("the stream ended after event %d: %v", last, err)
}
