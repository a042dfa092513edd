/**
 * S3's API on three servers, with requests that are signed here. `s3-clients.long.test.ts` does the same with
 * real programs.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { after, before, test } from 'node:test'
import { Skein, type Client } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { s3Client, type S3Response, type S3Client } from '../../support/s3.testkit.ts'

let cluster: TestCluster
let client: Client
let s3: S3Client

before(async () => {
  cluster = await startCluster(3)
  client = Skein.connect({ endpoints: cluster.endpoints })
  await client.buckets.create('photos')
  s3 = s3Client(cluster.endpoints[0] ?? '', await client.accessKeys.create())
})
after(async () => {
  client?.close()
  await cluster?.close()
})

test('an object comes back through every server with its type and metadata', async () => {
  const fields = { 'content-type': 'text/plain', 'x-amz-meta-by': 'ann' }
  const put = await s3('PUT', '/photos/a/b%20c%2B%C3%BC.txt', { body: 'hello', fields })
  assert.deepEqual([put.status, put.fields['etag']], [200, '"5d41402abc4b2a76b9719d911017c592"'])
  for (const endpoint of cluster.endpoints) {
    const got = await s3('GET', '/photos/a/b%20c%2B%C3%BC.txt', { endpoint })
    assert.deepEqual([got.status, got.body], [200, 'hello'])
    assert.deepEqual([got.fields['content-type'], got.fields['x-amz-meta-by']], ['text/plain', 'ann'])
  }
  const head = await s3('HEAD', '/photos/a/b%20c%2B%C3%BC.txt')
  assert.deepEqual([head.status, head.fields['content-length'], head.body], [200, '5', ''])
  assert.ok(Date.parse(String(head.fields['last-modified'])) > 0 && Date.parse(String(head.fields['date'])) > 0)
})

test('metadata may be empty, and the encodings of the content stay as they were written', async () => {
  const encodingOf = async (encoding: string): Promise<unknown> => {
    const fields = { 'x-amz-meta-by': '', 'content-encoding': encoding }
    assert.equal((await s3('PUT', '/photos/fields', { body: 'x', fields })).status, 200)
    const head = await s3('HEAD', '/photos/fields')
    assert.equal(head.fields['x-amz-meta-by'], '')
    return head.fields['content-encoding']
  }
  assert.equal(await encodingOf('deflate, gzip'), 'deflate, gzip')
  assert.equal(await encodingOf('gzip, aws-chunked'), 'gzip')
})

test('a stored page has no access to what else its server serves', async () => {
  const policyFor = async (type: string): Promise<unknown> => {
    await s3('PUT', '/photos/page', { body: '<script></script>', fields: { 'content-type': type } })
    const { fields } = await s3('GET', '/photos/page')
    // Pages load scripts that were stored without a type, which this field would forbid.
    assert.equal(fields['x-content-type-options'], undefined, type)
    // A browser would merge the 304 response's headers into its cached copy, and then stop showing PDFs.
    const same = await s3('GET', '/photos/page', { fields: { 'if-none-match': String(fields['etag']) } })
    assert.deepEqual([same.status, same.fields['content-security-policy']], [304, undefined], type)
    return fields['content-security-policy']
  }
  for (const type of ['text/html', 'image/svg+xml', 'application/pdf, text/html']) {
    const policy = String(await policyFor(type))
    assert.match(policy, /^sandbox /, type)
    assert.doesNotMatch(policy, /allow-same-origin|escape/, type)
  }
  assert.equal(await policyFor('application/pdf'), undefined)
})

test('ranges and conditions of a read', async () => {
  await s3('PUT', '/photos/ten', { body: '0123456789' })
  const asked = async (fields: Record<string, string>): Promise<readonly unknown[]> => {
    const { status, body, fields: heard } = await s3('GET', '/photos/ten', { fields })
    return [status, status < 300 ? body : '', heard['content-range']]
  }
  assert.deepEqual(await asked({ range: 'bytes=2-4' }), [206, '234', 'bytes 2-4/10'])
  assert.deepEqual(await asked({ range: 'bytes=-3' }), [206, '789', 'bytes 7-9/10'])
  assert.deepEqual(await asked({ range: 'bytes=8-' }), [206, '89', 'bytes 8-9/10'])
  assert.deepEqual(await asked({ range: 'bytes=4-2' }), [200, '0123456789', undefined])
  assert.deepEqual(await asked({ range: 'bytes=10-' }), [416, '', 'bytes */10'])
  const etag = String((await s3('HEAD', '/photos/ten')).fields['etag'])
  assert.equal((await asked({ 'if-none-match': etag }))[0], 304)
  assert.equal((await asked({ 'if-match': '"other"' }))[0], 412)
  // boto3 fails if an answer without a body has a checksum.
  await s3('PUT', '/photos/sum', { body: 'x', fields: { 'x-amz-checksum-crc32': 'jNwWgw==' } })
  const mode = { 'x-amz-checksum-mode': 'ENABLED' }
  assert.equal((await s3('GET', '/photos/sum', { fields: mode })).fields['x-amz-checksum-crc32'], 'jNwWgw==')
  const same = await s3('GET', '/photos/sum', { fields: { ...mode, 'if-none-match': '*' } })
  assert.deepEqual([same.status, same.fields['x-amz-checksum-crc32']], [304, undefined])
  assert.equal((await asked({ 'if-modified-since': new Date().toUTCString() }))[0], 304)
})

test('If-Range returns a range only if the object is unchanged', async () => {
  await s3('PUT', '/photos/part', { body: '0123456789' })
  const { etag, 'last-modified': modified } = (await s3('HEAD', '/photos/part')).fields
  const asked = async (validator: unknown): Promise<readonly unknown[]> => {
    const { status, body } = await s3('GET', '/photos/part', {
      fields: { range: 'bytes=5-', 'if-range': String(validator) },
    })
    return [status, body]
  }
  for (const same of [etag, modified]) assert.deepEqual(await asked(same), [206, '56789'])
  for (const other of ['"other"', `W/${String(etag)}`, 'Fri, 24 May 2013 00:00:00 GMT'])
    assert.deepEqual(await asked(other), [200, '0123456789'], other)
})

test('100 Continue is sent only if the write is allowed', async () => {
  const put = async (path: string, fields: Record<string, string> = {}): Promise<readonly unknown[]> => {
    const { status, hasAsked } = await s3('PUT', path, { body: 'text', fields: { ...fields, expect: '100-continue' } })
    return [status, hasAsked]
  }
  const first = { 'if-none-match': '*', 'amz-sdk-invocation-id': 'one' }
  assert.deepEqual(await put('/photos/waits', first), [200, true])
  assert.deepEqual(await put('/photos/waits', first), [200, true])
  assert.deepEqual(await put('/photos/waits', { 'if-none-match': '*' }), [412, false])
  assert.deepEqual(await put('/nowhere/waits'), [404, false])
  assert.deepEqual(await put('/photos/waits'), [200, true])
})

test('CORS allows any origin and exposes the ETag', async () => {
  const [endpoint = ''] = cluster.endpoints
  const asks = await fetch(`http://${endpoint}/photos/page?x-id=PutObject`, {
    method: 'OPTIONS',
    headers: {
      origin: 'http://shop.test',
      'access-control-request-method': 'PUT',
      'access-control-request-headers': 'authorization,x-amz-date,x-amz-meta-by',
    },
  })
  assert.equal(asks.status, 200)
  assert.equal(asks.headers.get('access-control-allow-origin'), '*')
  assert.match(asks.headers.get('access-control-allow-methods') ?? '', /PUT/)
  assert.equal(asks.headers.get('access-control-allow-headers'), 'authorization,x-amz-date,x-amz-meta-by')
  const put = await s3('PUT', '/photos/page', { body: 'x', fields: { origin: 'http://shop.test' } })
  assert.equal(put.fields['access-control-allow-origin'], '*')
  assert.match(String(put.fields['access-control-expose-headers']), /etag/)
  // Other services on the port have their own CORS policy.
  const other = await fetch(`http://${endpoint}/v3/kv/range`, {
    method: 'OPTIONS',
    headers: { origin: 'http://shop.test', 'access-control-request-method': 'POST' },
  })
  assert.equal(other.headers.get('access-control-allow-origin'), null)
})

test('exactly one of a hundred If-None-Match puts succeeds, and so does its retry', async () => {
  const fields = { 'if-none-match': '*' }
  const answers = await Promise.all(
    Array.from({ length: 100 }, (_, i) =>
      s3('PUT', '/photos/lock', {
        body: `owner ${i}`,
        fields: { ...fields, 'amz-sdk-invocation-id': `call-${i}` },
        endpoint: cluster.endpoints[i % 3] ?? '',
      }),
    ),
  )
  const winners = answers.flatMap(({ status }, i) => (status === 200 ? [i] : []))
  assert.equal(winners.length, 1)
  assert.ok(answers.every(({ status, code }) => status === 200 || (status === 412 && code === 'PreconditionFailed')))
  const [winner = -1] = winners
  assert.equal((await s3('GET', '/photos/lock')).body, `owner ${winner}`)
  const again = (i: number): Promise<{ readonly status: number }> =>
    s3('PUT', '/photos/lock', { body: `owner ${i}`, fields: { ...fields, 'amz-sdk-invocation-id': `call-${i}` } })
  assert.equal((await again(winner)).status, 200)
  assert.equal((await again((winner + 1) % 100)).status, 412)
})

test('an If-Match put succeeds only on the matching ETag', async () => {
  const first = await s3('PUT', '/photos/state', { body: 'one' })
  const fields = { 'if-match': String(first.fields['etag']) }
  const answers = await Promise.all(
    ['two', 'three', 'four'].map((body) => s3('PUT', '/photos/state', { body, fields })),
  )
  assert.equal(answers.filter(({ status }) => status === 200).length, 1)
  assert.equal(answers.filter(({ status }) => status === 412).length, 2)
  assert.equal((await s3('PUT', '/photos/none', { body: 'x', fields })).code, 'NoSuchKey')
})

test('listings in pages, with folders and encoded names', async () => {
  await client.buckets.create('lists')
  const keys = ['a', 'b/1', 'b/2', 'b/3', 'c/1', 'd%0A%26', 'e']
  for (const key of keys) assert.equal((await s3('PUT', `/lists/${key}`, { body: key })).status, 200)
  const all = (text: string, name: string): (string | undefined)[] =>
    Array.from(text.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g')), ([, found]) => found)
  const flat = await s3('GET', '/lists?list-type=2&encoding-type=url')
  assert.deepEqual(all(flat.body, 'Key'), keys)
  const seen: (string | undefined)[] = []
  for (let token = ''; ;) {
    const { body } = await s3('GET', `/lists?list-type=2&delimiter=%2F&max-keys=2&encoding-type=url${token}`)
    seen.push(...all(body, 'Key'), ...all(body, 'Prefix').filter((prefix) => prefix !== ''))
    const [next] = all(body, 'NextContinuationToken')
    assert.equal(all(body, 'IsTruncated')[0], String(next !== undefined))
    if (next === undefined) break
    token = `&continuation-token=${encodeURIComponent(next)}`
  }
  assert.deepEqual(seen, ['a', 'b/', 'd%0A%26', 'c/', 'e'])
  const behind = await s3('GET', '/lists?list-type=2&encoding-type=url&start-after=d%0A%26')
  assert.deepEqual([all(behind.body, 'StartAfter'), all(behind.body, 'Key')], [['d%0A%26'], ['e']])
  const first = await s3('GET', '/lists?delimiter=/&marker=b/&max-keys=1')
  assert.deepEqual([all(first.body, 'Prefix'), all(first.body, 'NextMarker')], [['', 'c/'], ['c/']])
})

test('every XML parser can read the answers about names with control characters, and no page leaves one out', async () => {
  await client.buckets.create('controls')
  const keys = ['%01', '%01%EF%BF%BE', '%01a', '%02/x', '%02/y', '%07', ' ', 'a%0D%0A']
  const ask: S3Client = async (...request) => {
    const answer = await s3(...request)
    assert.doesNotMatch(answer.body, /(?![\t\n\r])\p{Cc}|[\ufffe\uffff]|&#(?:[0-8]|1[124-9]|2\d|3[01]|6553[45]);/u)
    return answer
  }
  for (const key of keys) {
    const path = `/controls/${key.replaceAll(' ', '%20')}`
    const begun = await ask('POST', `${path}?uploads`)
    const id = /<UploadId>(\w+)/.exec(begun.body)?.[1]
    assert.equal((await ask('GET', `${path}?uploadId=${id}`)).status, 200)
    const { body } = await ask('GET', `${path}?uploadId=${id}&encoding-type=url`)
    assert.match(body, new RegExp(`<Key>${key.replaceAll(' ', '%20')}</Key><EncodingType>url`))
    assert.equal((await ask('PUT', path, { body: 'x' })).status, 200)
    assert.equal((await ask('GET', `${path}%07`)).code, 'NoSuchKey')
  }
  const one = (body: string, name: string): string | undefined => new RegExp(`<${name}>([^<]+)`).exec(body)?.[1]
  for (const [kind, size, next, further] of [
    ['', 'max-keys', 'NextMarker', 'marker'],
    ['list-type=2', 'max-keys', 'NextContinuationToken', 'continuation-token'],
    ['versions', 'max-keys', 'NextKeyMarker', 'key-marker'],
    ['uploads', 'max-uploads', 'NextKeyMarker', 'key-marker'],
  ] as const)
    for (const delimiter of ['', '&delimiter=/']) {
      let [pages, marker] = [0, ''] as [number, string | undefined]
      for (; marker !== undefined; pages++) {
        const from = marker === '' ? '' : `&${further}=${encodeURIComponent(marker)}`
        marker = one((await ask('GET', `/controls?${kind}&${size}=1${delimiter}${from}`)).body, next)
      }
      assert.equal(pages, delimiter === '' ? keys.length : keys.length - 1, `${kind}${delimiter}`)
    }
  const names = keys.map((key) => `<Object><Key>${decodeURIComponent(key).replace('\r', '&#13;')}</Key></Object>`)
  const deleted = await ask('POST', '/controls?delete', { body: Buffer.from(`<Delete>${names.join('')}</Delete>`) })
  assert.equal(deleted.body.match(/<Deleted>/g)?.length, keys.length)
  assert.equal(one((await ask('GET', '/controls?list-type=2')).body, 'KeyCount'), '0')
})

test('copies, and deletions of many objects', async () => {
  await s3('PUT', '/photos/from', { body: 'text', fields: { 'x-amz-meta-a': '1' } })
  const copy = { 'x-amz-copy-source': '/photos/from' }
  assert.equal((await s3('PUT', '/photos/to', { fields: copy })).status, 200)
  const changed = { ...copy, 'x-amz-metadata-directive': 'REPLACE', 'x-amz-meta-a': '2' }
  assert.equal((await s3('PUT', '/photos/from', { fields: copy })).code, 'InvalidRequest')
  assert.equal((await s3('PUT', '/photos/from', { fields: changed })).status, 200)
  const metadata = async (key: string): Promise<unknown[]> => {
    const { body, fields } = await s3('GET', `/photos/${key}`)
    return [body, fields['x-amz-meta-a']]
  }
  assert.deepEqual(
    [await metadata('to'), await metadata('from')],
    [
      ['text', '1'],
      ['text', '2'],
    ],
  )
  const names = Array.from({ length: 130 }, (_, i) => `<Object><Key>${i === 0 ? 'from' : `x${i}`}</Key></Object>`)
  const deleted = await s3('POST', '/photos?delete', { body: `<Delete>${names.join('')}</Delete>` })
  assert.equal(deleted.body.match(/<Deleted>/g)?.length, 130)
  assert.equal((await s3('GET', '/photos/from')).code, 'NoSuchKey')
})

test('an object stays if only a version of it, or the object under conditions, was to be deleted or changed', async () => {
  await s3('PUT', '/photos/kept', { body: 'text' })
  const deleting = (part: string): Promise<{ readonly code: string | undefined }> =>
    s3('POST', '/photos?delete', { body: `<Delete><Object><Key>kept</Key>${part}</Object></Delete>` })
  assert.equal((await deleting('<VersionId>1</VersionId>')).code, undefined)
  for (const part of ['<ETag>"other"</ETag>', '<Size>1</Size>'])
    assert.equal((await deleting(part)).code, 'NotImplemented', part)
  assert.equal((await s3('DELETE', '/photos/kept', { fields: { 'x-amz-if-match-size': '1' } })).code, 'NotImplemented')
  const addition = { body: 'more', fields: { 'x-amz-write-offset-bytes': '4' } }
  assert.equal((await s3('PUT', '/photos/kept', addition)).code, 'NotImplemented')
  assert.equal((await s3('GET', '/photos/kept')).body, 'text')
  assert.equal((await deleting('<VersionId>null</VersionId>')).code, undefined)
  assert.equal((await s3('GET', '/photos/kept')).code, 'NoSuchKey')
})

test('a large object comes back through every server, whole and in ranges', async () => {
  const body = Buffer.from(Array.from({ length: 3_000_000 }, (_, at) => (at * 7 + (at >> 9)) & 0xff))
  const put = await s3('PUT', '/photos/large', { body })
  assert.deepEqual([put.status, put.fields['etag']], [200, `"${createHash('md5').update(body).digest('hex')}"`])
  for (const endpoint of cluster.endpoints) {
    const got = await s3('GET', '/photos/large', { endpoint })
    assert.deepEqual([got.status, got.fields['content-length']], [200, '3000000'])
    assert.ok(got.bytes.equals(body))
    const part = await s3('GET', '/photos/large', { endpoint, fields: { range: 'bytes=65530-2000000' } })
    assert.equal(part.status, 206)
    assert.ok(part.bytes.equals(body.subarray(65_530, 2_000_001)))
  }
  assert.equal((await s3('PUT', '/photos/copy', { fields: { 'x-amz-copy-source': '/photos/large' } })).status, 200)
  assert.equal((await s3('DELETE', '/photos/large')).status, 204)
  assert.ok((await s3('GET', '/photos/copy')).bytes.equals(body))
})

test('no-op options are accepted, and unsupported ones are rejected with a hint', async () => {
  const put = (fields: Readonly<Record<string, string>>): Promise<S3Response> =>
    s3('PUT', '/photos/wishes', { body: 'x', fields })
  for (const fields of [
    { 'x-amz-tagging': '' },
    { 'x-amz-acl': '' },
    { 'x-amz-acl': 'bucket-owner-full-control', 'x-amz-storage-class': 'GLACIER' },
    { 'x-amz-object-lock-legal-hold': 'OFF' },
    { 'x-amz-server-side-encryption': 'AES256' },
  ]) {
    const answer = await put(fields)
    assert.equal(answer.status, 200, JSON.stringify(fields))
    // Nothing was encrypted, so no answer may say so.
    const told = [answer, await s3('HEAD', '/photos/wishes')].flatMap((one) => Object.keys(one.fields))
    assert.ok(!told.some((name) => name.includes('encryption')))
  }
  const encryption = 'x-amz-server-side-encryption'
  for (const [fields, advice] of [
    [{ 'x-amz-tagging': 'a=b' }, /x-amz-tagging, .*: set no tags/],
    [{ 'x-amz-acl': 'public-read' }, /x-amz-acl, .*: set the ACL to private/],
    [{ [encryption]: 'aws:kms' }, /: set the encryption to AES256/],
    [{ [`${encryption}-customer-algorithm`]: 'AES256' }, /: set no key for the encryption/],
    [{ 'x-amz-object-lock-retain-until-date': '2030-01-01T00:00:00Z' }, /: set no lock/],
    [{ 'x-amz-trailer': 'x-amz-checksum-xxhash64' }, /x-amz-checksum-xxhash64, .*: set one of the checksums crc32,/],
  ] as const) {
    const { code, body } = await put(fields)
    assert.equal(code, 'NotImplemented', JSON.stringify(fields))
    assert.match(body, advice)
  }
  assert.equal((await s3('GET', '/photos/wishes?versionId=7')).code, 'NoSuchVersion')
  assert.equal((await s3('GET', '/photos/wishes?versionId=null')).body, 'x')
  assert.match((await s3('GET', '/photos?encoding-type=base64')).body, /encoding-type, .*: set it to url/)
})

test('MinIO’s client finds the metadata of objects in a listing', async () => {
  const fields = { 'content-type': 'text/plain', 'x-amz-meta-taken-by': '<ann>', 'x-amz-meta-a!': 'no element of XML' }
  await s3('PUT', '/photos/described', { body: 'x', fields })
  const listed = async (more: string): Promise<string> =>
    (await s3('GET', `/photos/?list-type=2&prefix=described${more}`)).body
  assert.match(
    await listed('&metadata=true'),
    /<UserMetadata><content-type>text\/plain<\/content-type><X-Amz-Meta-Taken-By>&lt;ann&gt;<\/X-Amz-Meta-Taken-By><\/UserMetadata>/,
  )
  assert.doesNotMatch(await listed(''), /UserMetadata/)
})

test('a completed upload returns its object’s full URL', async () => {
  const path = '/photos/my%20film+%C3%BC'
  const begun = await s3('POST', `${path}?uploads`)
  const id = /<UploadId>(\w+)/.exec(begun.body)?.[1]
  const { fields } = await s3('PUT', `${path}?partNumber=1&uploadId=${id}`, { body: 'film' })
  const part = `<Part><PartNumber>1</PartNumber><ETag>${String(fields['etag'])}</ETag></Part>`
  const body = `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`
  const location = async (proxied?: string): Promise<string | undefined> => {
    const more = proxied === undefined ? {} : { 'x-forwarded-proto': proxied }
    const done = await s3('POST', `${path}?uploadId=${id}`, { body, fields: more })
    return /<Location>(.*)<\/Location>/.exec(done.body)?.[1]
  }
  const place = `${cluster.endpoints[0]}/photos/my%20film%2B%C3%BC`
  assert.equal(await location(), `http://${place}`)
  assert.equal(await location('https, http'), `https://${place}`)
  assert.equal(await location('javascript'), `http://${place}`)
})

test('unsupported bucket settings are reported as not configured', async () => {
  for (const [setting, code] of [
    ['lifecycle', 'NoSuchLifecycleConfiguration'],
    ['replication', 'ReplicationConfigurationNotFoundError'],
    ['encryption', 'ServerSideEncryptionConfigurationNotFoundError'],
    ['object-lock', 'ObjectLockConfigurationNotFoundError'],
    ['tagging', 'NoSuchTagSet'],
  ] as const) {
    const answer = await s3('GET', `/photos?${setting}`)
    assert.deepEqual([answer.status, answer.code], [404, code])
    assert.equal((await s3('GET', `/nowhere?${setting}`)).code, 'NoSuchBucket')
    const put = await s3('PUT', `/photos?${setting}`, { body: '<X/>' })
    assert.equal(put.code, setting === 'lifecycle' ? 'MalformedXML' : 'NotImplemented')
  }
})

test('unsupported operations are rejected by name', async () => {
  assert.match((await s3('GET', '/photos?website')).body, /GET bucket website/)
  // An expected-owner header is a security check, so it must not be ignored.
  const owner = { 'x-amz-expected-bucket-owner': '123456789012' }
  assert.equal((await s3('GET', '/photos/most', { fields: owner })).code, 'NotImplemented')
  assert.equal((await s3('GET', '/photos/most?X-Amz-Expected-Bucket-Owner=123456789012')).code, 'NotImplemented')
  // A checksum that is not known here would otherwise look as if it had been compared.
  const checksum = { 'x-amz-checksum-xxhash64': 'AAAAAAAAAAA=' }
  assert.equal((await s3('PUT', '/photos/most', { body: 'x', fields: checksum })).code, 'NotImplemented')
  assert.equal((await s3('GET', '/nowhere/a')).code, 'NoSuchBucket')
  assert.equal((await s3('PUT', `/photos/${'x'.repeat(1025)}`, { body: 'x' })).code, 'KeyTooLongError')
})

test('an unsigned put or delete is rejected with a hint', async () => {
  for (const [method, body] of [
    ['PUT', 'text'],
    ['DELETE', undefined],
  ] as const) {
    const answer = await fetch(`http://${cluster.endpoints[0]}/photos/unsigned`, { method, ...(body && { body }) })
    assert.match(await answer.text(), /signed requests/, method)
  }
})

test('a parameter that would inject response headers is rejected', async () => {
  for (const name of ['a%0D%0Aset-cookie', 'a%20b', 'a%3A'])
    assert.equal((await s3('PUT', `/photos/lines?x-amz-meta-${name}=1`, { body: 'x' })).code, 'InvalidArgument', name)
  assert.equal((await s3('PUT', '/photos/lines?X-Amz-Meta-Of=cat', { body: 'x' })).status, 200)
  assert.equal((await s3('HEAD', '/photos/lines')).fields['x-amz-meta-of'], 'cat')
})

test('a revoked key, a wrong secret and an old request are rejected', async () => {
  const key = await client.accessKeys.create()
  const [endpoint = ''] = cluster.endpoints
  const other = s3Client(endpoint, key)
  assert.equal((await other('GET', '/')).status, 200)
  await client.accessKeys.revoke(key.id)
  for (const [method, path] of [
    ['GET', '/'],
    ['GET', '/photos'],
    ['PUT', '/photos/a'],
    ['DELETE', '/photos/a'],
    ['PUT', '/new-one'],
  ] as const)
    assert.equal((await other(method, path)).code, 'InvalidAccessKeyId', `${method} ${path}`)
  assert.equal((await s3Client(endpoint, { ...key, secret: 'wrong' })('GET', '/')).code, 'SignatureDoesNotMatch')
  const foreign = { ...key, id: 'AKIAIOSFODNN7EXAMPLE' }
  assert.equal((await s3Client(endpoint, foreign)('GET', '/')).code, 'InvalidAccessKeyId')
  const late = s3Client(endpoint, key, () => Date.now() - 1_000_000)
  assert.equal((await late('GET', '/')).code, 'RequestTimeTooSkewed')
})

test('the object metadata space is hidden, and only servers can use it', async () => {
  assert.deepEqual(
    (await client.spaces.list()).map(({ name }) => name),
    ['default'],
  )
  await assert.rejects(client.space('.files').get('b/photos'), { code: 'space-unknown' })
  await assert.rejects(client.spaces.delete('.files'), { code: 'space-unknown' })
  const message = /has objects: .* aws s3 rm --recursive s3:\/\/photos$/
  await assert.rejects(client.buckets.delete('photos'), { code: 'invalid-request', message })
})
