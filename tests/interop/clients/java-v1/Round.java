// Workload for the AWS SDK for Java 1.12, which has its own XML parsers: listings, parts and ACLs.

import com.amazonaws.auth.AWSCredentials;
import com.amazonaws.auth.AWSStaticCredentialsProvider;
import com.amazonaws.auth.AnonymousAWSCredentials;
import com.amazonaws.auth.BasicAWSCredentials;
import com.amazonaws.client.builder.AwsClientBuilder.EndpointConfiguration;
import com.amazonaws.services.s3.AmazonS3;
import com.amazonaws.services.s3.AmazonS3ClientBuilder;
import com.amazonaws.services.s3.model.AccessControlList;
import com.amazonaws.services.s3.model.AmazonS3Exception;
import com.amazonaws.services.s3.model.CannedAccessControlList;
import com.amazonaws.services.s3.model.CanonicalGrantee;
import com.amazonaws.services.s3.model.CompleteMultipartUploadRequest;
import com.amazonaws.services.s3.model.CreateBucketRequest;
import com.amazonaws.services.s3.model.DeleteObjectsRequest;
import com.amazonaws.services.s3.model.Grant;
import com.amazonaws.services.s3.model.GroupGrantee;
import com.amazonaws.services.s3.model.InitiateMultipartUploadRequest;
import com.amazonaws.services.s3.model.ListObjectsRequest;
import com.amazonaws.services.s3.model.ListPartsRequest;
import com.amazonaws.services.s3.model.ObjectListing;
import com.amazonaws.services.s3.model.PartETag;
import com.amazonaws.services.s3.model.PartListing;
import com.amazonaws.services.s3.model.PartSummary;
import com.amazonaws.services.s3.model.Permission;
import com.amazonaws.services.s3.model.S3Object;
import com.amazonaws.services.s3.model.S3ObjectSummary;
import com.amazonaws.services.s3.model.UploadPartRequest;
import com.amazonaws.services.s3.model.ownership.ObjectOwnership;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.Set;

public final class Round {
    private static final String BUCKET = System.getenv("BUCKET");
    private static final int PART_BYTES = 5 << 20;
    private static final AmazonS3 CLIENT =
            connect(new BasicAWSCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
    private static final AmazonS3 ANONYMOUS = connect(new AnonymousAWSCredentials());

    public static void main(String[] arguments) throws IOException {
        CLIENT.createBucket(new CreateBucketRequest(BUCKET).withObjectOwnership(ObjectOwnership.ObjectWriter));
        listing();
        parts();
        objectAcl();
        bucketAcl();
        CLIENT.deleteObjects(new DeleteObjectsRequest(BUCKET).withKeys(keys(CLIENT).toArray(String[]::new)));
        CLIENT.deleteBucket(BUCKET);
    }

    /** Lists in pages of two. The SDK requests URL-encoded keys and decodes them, also in its markers. */
    private static void listing() {
        List<String> keys = List.of("a b", "a%20b", "a+b/1", "a+b/2", "c & <d>", "e f/1", "\u00fc");
        keys.forEach(key -> CLIENT.putObject(BUCKET, key, key));
        expect(keys, keys(CLIENT));

        List<String> objects = new ArrayList<>();
        List<String> folders = new ArrayList<>();
        for (ObjectListing page : pages(CLIENT, "/")) {
            folders.addAll(page.getCommonPrefixes());
            for (S3ObjectSummary object : page.getObjectSummaries()) {
                objects.add(object.getKey());
                var head = CLIENT.getObjectMetadata(BUCKET, object.getKey());
                expect(head.getETag(), object.getETag());
                expect(head.getContentLength(), object.getSize());
                expect(head.getLastModified().getTime() / 1000, object.getLastModified().getTime() / 1000);
                expect(CLIENT.getS3AccountOwner().getId(), object.getOwner().getId());
                expect(object.getKey(), CLIENT.getObjectAsString(BUCKET, object.getKey()));
            }
        }
        expect(List.of("a b", "a%20b", "c & <d>", "\u00fc"), objects);
        expect(List.of("a+b/", "e f/"), folders);
    }

    /** Uploads three parts, lists them in two pages, and completes the upload with the listed ETags. */
    private static void parts() throws IOException {
        byte[] large = new byte[2 * PART_BYTES + 7];
        new Random(7).nextBytes(large);
        String upload = CLIENT.initiateMultipartUpload(new InitiateMultipartUploadRequest(BUCKET, "large")).getUploadId();
        List<String> etags = new ArrayList<>();
        for (int start = 0; start < large.length; start += PART_BYTES) {
            int length = Math.min(PART_BYTES, large.length - start);
            etags.add(CLIENT.uploadPart(new UploadPartRequest().withBucketName(BUCKET).withKey("large")
                    .withUploadId(upload).withPartNumber(etags.size() + 1).withPartSize(length)
                    .withInputStream(new ByteArrayInputStream(large, start, length))).getETag());
        }

        ListPartsRequest request = new ListPartsRequest(BUCKET, "large", upload).withMaxParts(2);
        PartListing first = CLIENT.listParts(request);
        PartListing second = CLIENT.listParts(request.withPartNumberMarker(first.getNextPartNumberMarker()));
        expect(List.of(true, false), List.of(first.isTruncated(), second.isTruncated()));
        List<PartSummary> parts = new ArrayList<>(first.getParts());
        parts.addAll(second.getParts());
        expect(etags, parts.stream().map(PartSummary::getETag).toList());
        expect(List.of((long) PART_BYTES, (long) PART_BYTES, 7L), parts.stream().map(PartSummary::getSize).toList());

        List<PartETag> listed = new ArrayList<>();
        parts.forEach(part -> listed.add(new PartETag(part.getPartNumber(), part.getETag())));
        CLIENT.completeMultipartUpload(new CompleteMultipartUploadRequest(BUCKET, "large", upload, listed));
        try (S3Object object = CLIENT.getObject(BUCKET, "large")) {
            expect(-1, Arrays.mismatch(large, object.getObjectContent().readAllBytes()));
        }
    }

    /** Reads the ACL of an object, writes it back with one more grant, and resets it. */
    private static void objectAcl() {
        CLIENT.putObject(BUCKET, "shared", "for all");
        expectDenied(() -> ANONYMOUS.getObjectAsString(BUCKET, "shared"));
        CLIENT.setObjectAcl(BUCKET, "shared", withPublicRead(CLIENT.getObjectAcl(BUCKET, "shared")));
        expectPublicRead(CLIENT.getObjectAcl(BUCKET, "shared"));
        expect("for all", ANONYMOUS.getObjectAsString(BUCKET, "shared"));
        CLIENT.setObjectAcl(BUCKET, "shared", CannedAccessControlList.Private);
        expectDenied(() -> ANONYMOUS.getObjectAsString(BUCKET, "shared"));
    }

    /** Reads the ACL of the bucket, writes it back with one more grant, and resets it. */
    private static void bucketAcl() {
        expectDenied(() -> keys(ANONYMOUS));
        CLIENT.setBucketAcl(BUCKET, withPublicRead(CLIENT.getBucketAcl(BUCKET)));
        expectPublicRead(CLIENT.getBucketAcl(BUCKET));
        expect(keys(CLIENT), keys(ANONYMOUS));
        CLIENT.setBucketAcl(BUCKET, CannedAccessControlList.Private);
        expectDenied(() -> keys(ANONYMOUS));
    }

    private static AccessControlList withPublicRead(AccessControlList acl) {
        acl.grantPermission(GroupGrantee.AllUsers, Permission.Read);
        return acl;
    }

    private static void expectPublicRead(AccessControlList acl) {
        Grant owner = new Grant(new CanonicalGrantee(CLIENT.getS3AccountOwner().getId()), Permission.FullControl);
        expect(Set.of(owner, new Grant(GroupGrantee.AllUsers, Permission.Read)), Set.copyOf(acl.getGrantsAsList()));
    }

    private static List<String> keys(AmazonS3 client) {
        return pages(client, null).stream().flatMap(page -> page.getObjectSummaries().stream())
                .map(S3ObjectSummary::getKey).toList();
    }

    private static List<ObjectListing> pages(AmazonS3 client, String delimiter) {
        ObjectListing page = client.listObjects(
                new ListObjectsRequest().withBucketName(BUCKET).withDelimiter(delimiter).withMaxKeys(2));
        List<ObjectListing> pages = new ArrayList<>(List.of(page));
        while (page.isTruncated()) {
            if (pages.size() > 10) {
                throw new AssertionError("the listing does not end");
            }
            page = client.listNextBatchOfObjects(page);
            pages.add(page);
        }
        return pages;
    }

    private static AmazonS3 connect(AWSCredentials keys) {
        return AmazonS3ClientBuilder.standard().withCredentials(new AWSStaticCredentialsProvider(keys))
                .withEndpointConfiguration(new EndpointConfiguration(System.getenv("ENDPOINT"), System.getenv("REGION")))
                .enablePathStyleAccess().build();
    }

    private static void expect(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }

    private static void expectDenied(Runnable request) {
        try {
            request.run();
            throw new AssertionError("an anonymous request succeeded");
        } catch (AmazonS3Exception refused) {
            expect("AccessDenied", refused.getErrorCode());
        }
    }
}
