package cosmos

import (
	"fmt"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// Cosmos DB fixes a container's partition key and unique keys when it creates the container.

// unusableKeys lists the keys of a container that would make its writes fail.
func unusableKeys(found *azcosmos.ContainerProperties) (errs []error) {
	key := found.PartitionKeyDefinition
	if len(key.Paths) > 1 {
		errs = append(errs, fmt.Errorf("container %s: has a hierarchical partition key (%s): create a container with a single partition key path",
			found.ID, list(key.Paths)))
	}
	if found.UniqueKeyPolicy == nil || slices.Equal(key.Paths, []string{"/id"}) { // one document per partition
		return errs
	}
	for _, unique := range found.UniqueKeyPolicy.UniqueKeys {
		if !slices.Contains(unique.Paths, "/id") { // ids are unique anyway
			errs = append(errs, fmt.Errorf("container %s: has the unique key %s, which the documents that share a partition would violate, "+
				"because a missing field counts as a value: create a container without unique keys", found.ID, list(unique.Paths)))
		}
	}
	return errs
}

// shortHash returns a warning for partition key version 1, which is the default. Such a
// container works until two long values start alike.
func shortHash(found *azcosmos.ContainerProperties) error {
	if found.PartitionKeyDefinition.Version >= 2 {
		return nil
	}
	return fmt.Errorf("container %s: has partition key version 1, so values that share their first 100 bytes can collide, and their writes are refused: "+
		"keep the values shorter, or create a container with partition key version 2", found.ID)
}
