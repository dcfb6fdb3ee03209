package wire

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// The daemon closes the connection of a driver that has died. Calls that began just before must be repeated.
func TestClosedConnectionIsUnavailable(t *testing.T) {
	conn, err := grpc.NewClient("unix://"+t.TempDir()+"/driver.sock",
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	client := &computeClient{compute: driverv1.NewComputeServiceClient(conn)}
	if _, err := client.Create(t.Context(), sdk.InstanceSpec{}); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("got %v", err)
	}
}
