<?php
// Workload for PHP. Debian has the core of AsyncAws (signatures, HTTP, errors) but no S3 package, so this file
// builds the requests. Like Flysystem and Nextcloud, it sends `x-amz-acl: private` with every new object.

declare(strict_types=1);

require 'AsyncAws/Core/autoload.php';

use AsyncAws\Core\AbstractApi;
use AsyncAws\Core\Exception\Http\ClientException;
use AsyncAws\Core\Request;
use AsyncAws\Core\Response;
use AsyncAws\Core\Stream\StringStream;

final class Bucket extends AbstractApi
{
    public function send(string $method, string $key, array $query = [], array $headers = [], string $body = ''): Response
    {
        $headers += ['x-amz-content-sha256' => hash('sha256', $body), 'content-type' => 'application/octet-stream'];
        $path = rtrim('/' . getenv('BUCKET') . "/$key", '/');
        $response = $this->getResponse(new Request($method, $path, $query, $headers, StringStream::create($body)));
        $response->resolve();
        return $response;
    }

    protected function getEndpointMetadata(?string $region): array
    {
        return ['endpoint' => getenv('ENDPOINT'), 'signRegion' => getenv('REGION'), 'signService' => 's3', 'signVersions' => ['v4']];
    }
}

function check(bool $holds, string $failure): void
{
    if (!$holds) {
        throw new RuntimeException($failure);
    }
}

$bucket = new Bucket([
    'endpoint' => getenv('ENDPOINT'),
    'region' => getenv('REGION'),
    'accessKeyId' => getenv('ACCESS_KEY'),
    'accessKeySecret' => getenv('SECRET_KEY'),
]);
$private = ['x-amz-acl' => 'private'];
$content = random_bytes(100000);

$bucket->send('PUT', '');
$bucket->send('PUT', 'file', [], $private, $content);
$bucket->send('PUT', 'copy', [], $private + ['x-amz-copy-source' => getenv('BUCKET') . '/file']);

$created = new SimpleXMLElement($bucket->send('POST', 'parts', ['uploads' => ''], $private)->getContent());
$upload = ['uploadId' => (string) $created->UploadId];
$etag = $bucket->send('PUT', 'parts', $upload + ['partNumber' => '1'], [], $content)->getHeaders()['etag'][0];
$parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>$etag</ETag></Part></CompleteMultipartUpload>";
$bucket->send('POST', 'parts', $upload, [], $parts);

try {
    $bucket->send('PUT', 'public', [], ['x-amz-acl' => 'public-read'], $content);
    check(false, 'a public ACL was accepted');
} catch (ClientException $error) {
    check($error->getAwsCode() === 'AccessControlListNotSupported', $error->getMessage());
}

foreach (['file', 'copy', 'parts'] as $key) {
    check($bucket->send('GET', $key)->getContent() === $content, "$key differs");
    $bucket->send('DELETE', $key);
}
$bucket->send('DELETE', '');
