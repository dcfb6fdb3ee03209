package kube

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Identity names the namespace, whatever address its server has; empty: unknown. It uses the UID of the service account
// that is created with every namespace, because the drivers have no right to read the namespace itself.
func (c *Client) Identity(ctx context.Context) (string, error) {
	account, err := Namespaced[metav1.PartialObjectMetadata](c, "/api/v1", "serviceaccounts").Get(ctx, "default")
	if apierrors.IsForbidden(err) {
		return "", nil
	}
	if account == nil {
		return "", err
	}
	return fmt.Sprintf("namespace %s (%s)", c.Namespace, account.UID), nil
}
