// Workload for the AWS SDK for Java v2, with default settings: synchronous and asynchronous client.
package cairn;

import java.io.InputStream;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.core.async.AsyncResponseTransformer;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3AsyncClient;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.s3.S3Configuration;
import software.amazon.awssdk.services.s3.model.CompletedPart;
import software.amazon.awssdk.services.s3.model.NoSuchKeyException;
import software.amazon.awssdk.services.s3.model.ObjectIdentifier;
import software.amazon.awssdk.services.s3.model.S3Exception;
import software.amazon.awssdk.services.s3.presigner.S3Presigner;
import software.amazon.awssdk.transfer.s3.S3TransferManager;

public final class Round {
    private static final String BUCKET = System.getenv("BUCKET");
    private static final URI ENDPOINT = URI.create(System.getenv("ENDPOINT"));
    private static final Region REGION = Region.of(System.getenv("REGION"));
    private static final StaticCredentialsProvider KEYS = StaticCredentialsProvider.create(
            AwsBasicCredentials.create(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));

    private static void check(boolean holds, String what) {
        if (!holds) {
            throw new AssertionError(what);
        }
    }

    private static byte[] random(int length) {
        byte[] body = new byte[length];
        new Random(length).nextBytes(body);
        return body;
    }

    private static byte[] read(S3Client client, String key) {
        return client.getObjectAsBytes(request -> request.bucket(BUCKET).key(key)).asByteArray();
    }

    private static S3AsyncClient multipartClient() {
        return S3AsyncClient.builder().endpointOverride(ENDPOINT).region(REGION).credentialsProvider(KEYS)
                .forcePathStyle(true).multipartEnabled(true).build();
    }

    public static void main(String[] arguments) throws Exception {
        try (S3Client client = S3Client.builder().endpointOverride(ENDPOINT).region(REGION).credentialsProvider(KEYS)
                .forcePathStyle(true).build()) {
            client.createBucket(request -> request.bucket(BUCKET));
            small(client);
            large(client);
            skippedPartNumbers(client);
            listing(client);
            client.deleteBucket(request -> request.bucket(BUCKET));
        }
    }

    private static void small(S3Client client) throws Exception {
        byte[] small = random(1000);
        client.putObject(request -> request.bucket(BUCKET).key("small & ü").metadata(Map.of("color", "red")),
                RequestBody.fromBytes(small));
        check(Arrays.equals(read(client, "small & ü"), small), "small differs");
        String color = client.headObject(request -> request.bucket(BUCKET).key("small & ü")).metadata().get("color");
        check("red".equals(color), "metadata differs");
        try {
            read(client, "absent");
            throw new AssertionError("a missing object was read");
        } catch (NoSuchKeyException absent) {
            check(absent.statusCode() == 404, "wrong status of a missing object");
        }
        try {
            client.putObject(request -> request.bucket(BUCKET).key("small & ü").ifNoneMatch("*"), RequestBody.empty());
            throw new AssertionError("the conditional put succeeded");
        } catch (S3Exception refused) {
            check("PreconditionFailed".equals(refused.awsErrorDetails().errorCode()), "wrong error code of the conditional put");
        }
        S3Configuration pathStyle = S3Configuration.builder().pathStyleAccessEnabled(true).build();
        try (S3Presigner presigner = S3Presigner.builder().endpointOverride(ENDPOINT).region(REGION)
                .credentialsProvider(KEYS).serviceConfiguration(pathStyle).build()) {
            var signed = presigner.presignGetObject(presign -> presign.signatureDuration(Duration.ofMinutes(1))
                    .getObjectRequest(request -> request.bucket(BUCKET).key("small & ü")));
            try (InputStream response = signed.url().openStream()) {
                check(Arrays.equals(response.readAllBytes(), small), "presigned differs");
            }
        }
    }

    /** Uploads and downloads a file in parts with the transfer manager. */
    private static void large(S3Client client) throws Exception {
        byte[] large = random((30 << 20) + 7);
        Path file = Files.write(Path.of("large"), large);
        Path back = Path.of("back");
        try (S3AsyncClient parallel = multipartClient();
                S3TransferManager transfers = S3TransferManager.builder().s3Client(parallel).build()) {
            transfers.uploadFile(upload -> upload.putObjectRequest(request -> request.bucket(BUCKET).key("large"))
                    .source(file)).completionFuture().join();
            transfers.downloadFile(download -> download.getObjectRequest(request -> request.bucket(BUCKET).key("large"))
                    .destination(back)).completionFuture().join();
        }
        check(Arrays.equals(Files.readAllBytes(back), large), "large differs");
        client.copyObject(request -> request.sourceBucket(BUCKET).sourceKey("large").destinationBucket(BUCKET)
                .destinationKey("copy"));
        check(Arrays.equals(read(client, "copy"), large), "copy differs");
        byte[] range = client.getObjectAsBytes(request -> request.bucket(BUCKET).key("large").range("bytes=8388600-8388620"))
                .asByteArray();
        check(Arrays.equals(range, Arrays.copyOfRange(large, 8388600, 8388621)), "range differs");
    }

    /** Downloads an object of the parts 1, 3 and 5, which the client requests as 1, 2 and 3. */
    private static void skippedPartNumbers(S3Client client) {
        int partLength = 5 << 20;
        byte[] whole = random(2 * partLength + 1000);
        String upload = client.createMultipartUpload(request -> request.bucket(BUCKET).key("gaps")).uploadId();
        List<CompletedPart> parts = new ArrayList<>();
        for (int start = 0; start < whole.length; start += partLength) {
            int number = 2 * parts.size() + 1;
            byte[] body = Arrays.copyOfRange(whole, start, Math.min(start + partLength, whole.length));
            String etag = client.uploadPart(request -> request.bucket(BUCKET).key("gaps").uploadId(upload)
                    .partNumber(number), RequestBody.fromBytes(body)).eTag();
            parts.add(CompletedPart.builder().partNumber(number).eTag(etag).build());
        }
        client.completeMultipartUpload(request -> request.bucket(BUCKET).key("gaps").uploadId(upload)
                .multipartUpload(listed -> listed.parts(parts)));
        try (S3AsyncClient parallel = multipartClient()) {
            byte[] back = parallel.getObject(request -> request.bucket(BUCKET).key("gaps"),
                    AsyncResponseTransformer.toBytes()).join().asByteArray();
            check(Arrays.equals(back, whole), "the object with skipped part numbers differs");
        }
        client.deleteObject(request -> request.bucket(BUCKET).key("gaps"));
    }

    private static void listing(S3Client client) {
        for (int number = 0; number < 25; number++) {
            String key = "many/" + number;
            client.putObject(request -> request.bucket(BUCKET).key(key), RequestBody.empty());
        }
        List<ObjectIdentifier> listed = new ArrayList<>();
        client.listObjectsV2Paginator(request -> request.bucket(BUCKET).maxKeys(7)).contents()
                .forEach(one -> listed.add(ObjectIdentifier.builder().key(one.key()).build()));
        check(listed.size() == 28, listed.size() + " objects listed");
        var deleted = client.deleteObjects(request -> request.bucket(BUCKET).delete(delete -> delete.objects(listed)));
        check(deleted.deleted().size() == 28 && !deleted.hasErrors(), "not all objects were deleted");
    }
}
