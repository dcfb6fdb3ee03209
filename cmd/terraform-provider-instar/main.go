// Command terraform-provider-instar lets Terraform and OpenTofu declare services, policies and secrets of instar.
//
//	provider.go  the provider's configuration
//	declared.go  evaluates files with declarations
//	service.go   instar_service, which waits for its rollout
//	plan.go      what terraform's plan shows of a service
//	names.go     orders creation and deletion of the same object
//	policy.go    instar_policy
//	secret.go    instar_secret
//	data.go      the data source instar_service
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
)

// version is set by the linker.
var version = "dev"

func main() {
	err := providerserver.Serve(context.Background(), newProvider, providerserver.ServeOpts{
		Address: "registry.terraform.io/instarhq/instar",
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
