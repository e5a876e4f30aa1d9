// Registers a service for as long as this program runs. usage: register SERVICE PORT [AGENT]
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	pb "example.com/register/discovery"
)

// Holds the registration until the stream ends, and returns why it did.
func hold(registration pb.RegistrationClient, instance *pb.InstanceSpec, leaseID *string) error {
	stream, err := registration.Hold(context.Background())
	if err != nil {
		return err
	}
	open := &pb.HoldOpen{LeaseId: *leaseID, Instances: []*pb.InstanceSpec{instance}}
	// An error here is said by Recv, too, and in words.
	_ = stream.Send(&pb.HoldRequest{Request: &pb.HoldRequest_Open{Open: open}})
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if opened := response.GetOpened(); opened != nil {
			*leaseID = opened.LeaseId
			fmt.Printf("%s registered at index %d\n", instance.Service, opened.Index)
		}
	}
}

func main() {
	if len(os.Args) < 3 {
		fmt.Println("usage: register SERVICE PORT [AGENT]")
		os.Exit(2)
	}
	port, _ := strconv.Atoi(os.Args[2])
	agent := "127.0.0.1:8502"
	if len(os.Args) > 3 {
		agent = os.Args[3]
	}
	// With gRPC's own settings a program may be back minutes after its agent.
	connection, err := grpc.Dial(agent, grpc.WithInsecure(),
		grpc.WithNoProxy(), // A proxy in the environment does not lead to the agent.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2,
				MaxDelay: time.Second},
			MinConnectTimeout: 2 * time.Second}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second,
			Timeout: 20 * time.Second}))
	if err != nil {
		panic(err)
	}
	registration := pb.NewRegistrationClient(connection)
	instance := &pb.InstanceSpec{Service: os.Args[1], Port: uint32(port)}
	leaseID := ""
	for {
		err := hold(registration, instance, &leaseID)
		fmt.Println("not registered:", err)
		if code := status.Code(err); code == codes.InvalidArgument || code == codes.Aborted {
			os.Exit(1) // It would be said again.
		}
		time.Sleep(200 * time.Millisecond)
	}
}
