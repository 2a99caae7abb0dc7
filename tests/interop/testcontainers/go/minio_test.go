// The MinIO module of testcontainers for Go, with Cairn's image.
package callers

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/testcontainers/testcontainers-go"
	miniomodule "github.com/testcontainers/testcontainers-go/modules/minio"
)

func TestObjectIsWrittenAndRead(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	container, err := miniomodule.Run(ctx, os.Getenv("CAIRN_IMAGE_NAME"))
	testcontainers.CleanupContainer(t, container)
	check(err)
	address, err := container.ConnectionString(ctx)
	check(err)
	keys := credentials.NewStaticV4(container.Username, container.Password, "")
	client, err := minio.New(address, &minio.Options{Creds: keys})
	check(err)

	check(client.MakeBucket(ctx, "notes", minio.MakeBucketOptions{}))
	_, err = client.PutObject(ctx, "notes", "today.txt", strings.NewReader("sunny"), 5, minio.PutObjectOptions{})
	check(err)
	object, err := client.GetObject(ctx, "notes", "today.txt", minio.GetObjectOptions{})
	check(err)
	content, err := io.ReadAll(object)
	check(err)
	if string(content) != "sunny" {
		t.Fatalf("read %q, expected \"sunny\"", content)
	}
}
