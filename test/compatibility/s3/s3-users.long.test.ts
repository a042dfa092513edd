/** Tests users' access keys and bucket permissions on three servers. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { skein } from '../../../src/cli/cli.testkit.ts'
import { Skein, type Client } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { s3Client, type S3Client } from '../../support/s3.testkit.ts'

let cluster: TestCluster
let root: Client
let early: S3Client
let all: S3Client

const as = (user: string): Client =>
  Skein.connect({ endpoints: cluster.endpoints, auth: { username: user, password: 'secret' } })
const keyOf = async (client: Client, user?: string): Promise<S3Client> =>
  s3Client(cluster.endpoints[0] ?? '', await client.accessKeys.create(user === undefined ? {} : { user }))

before(async () => {
  cluster = await startCluster(3, { bcryptCost: 4 })
  root = as('root')
  const open = Skein.connect({ endpoints: cluster.endpoints })
  try {
    for (const bucket of ['photos', 'films']) await open.buckets.create(bucket)
    early = await keyOf(open)
    for (const user of ['root', 'ann', 'bob']) await open.users.add(user, 'secret')
    await open.users.grant('root', 'root')
    await assert.rejects(open.accessKeys.create({ user: 'ann' }), { code: 'invalid-request', message: /auth enable/ })
    assert.equal((await early('PUT', '/photos/a', { body: 'old' })).status, 200)
    await open.users.enable()
  } finally {
    open.close()
  }
  all = await keyOf(root)
})
after(async () => {
  root.close()
  await cluster.close()
})

type Asked = readonly [method: string, path: string, ...fields: Readonly<Record<string, string>>[]]

/** Returns the status of each request, or the code of its error. */
async function answers(s3: S3Client, asked: readonly Asked[]): Promise<readonly unknown[]> {
  const seen: unknown[] = []
  for (const [method, path, fields = {}] of asked) {
    const { status, code } = await s3(method, path, { body: method === 'PUT' ? 'x' : '', fields })
    seen.push(code ?? status)
  }
  return seen
}

/** Polls, because a change to users takes a moment to reach other servers. */
async function eventually(s3: S3Client, asked: Asked, wanted: unknown): Promise<void> {
  const untilMs = Date.now() + 10_000
  let [seen] = await answers(s3, [asked])
  while (seen !== wanted && Date.now() < untilMs) [seen] = await answers(s3, [asked])
  assert.equal(seen, wanted)
}

test('an access key has its user’s permissions on each bucket, through every server', async () => {
  const ann = as('ann')
  const s3 = await keyOf(ann)
  const asked: readonly Asked[] = [
    ['GET', '/photos/a'],
    ['GET', '/photos'],
    ['PUT', '/photos'],
    ['PUT', '/photos/b'],
    ['DELETE', '/photos/b'],
    ['POST', '/photos/b?uploads'],
  ]
  const denied = 'AccessDenied'
  await eventually(s3, ['GET', '/photos/a'], denied)
  assert.deepEqual(await answers(s3, asked), [denied, denied, denied, denied, denied, denied])
  assert.deepEqual(await ann.buckets.list(), [])

  await root.buckets.allow('photos', 'ann', 'read')
  assert.deepEqual(await answers(s3, asked), [200, 200, 200, denied, denied, denied])
  await root.buckets.allow('photos', 'ann', 'readwrite')
  assert.deepEqual(await answers(s3, asked), [200, 200, 200, 200, 204, 200])
  for (const endpoint of cluster.endpoints)
    assert.match((await s3('GET', '/', { endpoint })).body, /<Buckets><Bucket><Name>photos<.*<\/Bucket><\/Buckets>/)
  assert.deepEqual(
    (await ann.buckets.list()).map(({ name }) => name),
    ['photos'],
  )
  assert.deepEqual(await root.buckets.users('photos'), [{ name: 'ann', right: 'readwrite' }])

  // Permission on one bucket grants nothing on another, by copy or by deletion.
  await all('PUT', '/films/secret', { body: 'secret' })
  const copy = { 'x-amz-copy-source': '/films/secret' }
  const others: readonly Asked[] = [
    ['PUT', '/photos/copy', copy],
    ['GET', '/films/secret'],
    ['DELETE', '/photos'],
    ['PUT', '/annsown'],
  ]
  assert.deepEqual(await answers(s3, others), [denied, denied, denied, denied])
  await root.buckets.allow('films', 'ann', 'read')
  assert.deepEqual(await answers(s3, others), [200, 200, denied, denied])
  await root.buckets.disallow('films', 'ann')
  assert.deepEqual(await answers(s3, others), [denied, denied, denied, denied])
  await assert.rejects(root.buckets.disallow('films', 'ann'), {
    code: 'invalid-request',
    message: /ann.* no permission/,
  })
  await assert.rejects(root.buckets.allow('films', 'eve', 'read'), { code: 'invalid-request', message: /eve/ })
  await assert.rejects(root.buckets.allow('nothing', 'ann', 'read'), { code: 'invalid-request' })
  ann.close()
})

test('permissions are checked when a request is applied, however long its body takes', async () => {
  const bob = await keyOf(root, 'bob')
  await root.buckets.allow('photos', 'bob', 'readwrite')
  await eventually(bob, ['GET', '/photos/a'], 200)
  const body = 'x'.repeat(200_000)
  const put = (beforeBody: () => Promise<unknown>): ReturnType<S3Client> =>
    bob('PUT', '/photos/late', { body, fields: { expect: '100-continue' }, beforeBody })
  assert.equal((await put(async () => root.buckets.disallow('photos', 'bob'))).code, 'AccessDenied')
  await root.buckets.allow('photos', 'bob', 'readwrite')
  const end = async (): Promise<void> => {
    await root.users.delete('bob')
    await eventually(bob, ['GET', '/photos/a'], 'InvalidAccessKeyId')
  }
  assert.equal((await put(end)).code, 'InvalidAccessKeyId')
  assert.equal((await all('GET', '/photos/late')).code, 'NoSuchKey')
})

test('access keys and permissions are deleted with their user, even if the name is reused', async () => {
  await root.users.add('eve', 'secret')
  const first = await keyOf(root, 'eve')
  await root.buckets.allow('photos', 'eve', 'readwrite')
  await eventually(first, ['GET', '/photos/a'], 200)
  await root.users.delete('eve')
  await root.users.add('eve', 'secret')
  const second = await keyOf(root, 'eve')
  await eventually(second, ['GET', '/photos/a'], 'AccessDenied')
  await eventually(first, ['GET', '/photos/a'], 'InvalidAccessKeyId')
  assert.ok((await root.buckets.users('photos')).every(({ name }) => name !== 'eve'))
})

test('permissions are deleted with their bucket', async () => {
  const ann = await keyOf(root, 'ann')
  await root.buckets.create('short')
  await root.buckets.allow('short', 'ann', 'readwrite')
  assert.deepEqual(
    await answers(ann, [
      ['PUT', '/short/a'],
      ['DELETE', '/short/a'],
    ]),
    [200, 204],
  )
  await root.buckets.delete('short')
  await root.buckets.create('short')
  assert.deepEqual(await answers(ann, [['PUT', '/short/a']]), ['AccessDenied'])
})

test('access keys that predate users have no access, and root’s have full access', async () => {
  assert.deepEqual(await answers(early, [['GET', '/photos/a']]), ['AccessDenied'])
  assert.equal((await all('GET', '/photos/a')).body, 'old')
  assert.deepEqual(
    await answers(all, [
      ['PUT', '/rooms'],
      ['PUT', '/rooms/a'],
      ['DELETE', '/rooms/a'],
    ]),
    [200, 200, 204],
  )
  // A user has full access only while holding the root role.
  await root.users.add('deputy', 'secret')
  await root.users.grant('deputy', 'root')
  const deputy = await keyOf(root, 'deputy')
  await eventually(deputy, ['GET', '/photos/a'], 200)
  assert.deepEqual(
    await answers(deputy, [
      ['GET', '/photos/a'],
      ['PUT', '/rooms/a'],
    ]),
    [200, 200],
  )
  await root.users.revoke('deputy', 'root')
  await eventually(deputy, ['GET', '/photos/a'], 'AccessDenied')
  assert.deepEqual(
    await answers(deputy, [
      ['GET', '/photos/a'],
      ['PUT', '/rooms/a'],
    ]),
    ['AccessDenied', 'AccessDenied'],
  )
})

test('users see and revoke their own keys only, and the command says what is missing', async () => {
  const run = async (line: string, user: string): Promise<string> => {
    const at = ['--user', `${user}:secret`, '--endpoints', cluster.endpoints.join(',')]
    const { code, stdout, stderr } = await skein([...line.split(' '), ...at])
    return code === 0 ? stdout : stderr
  }
  const [, id = ''] = /AWS_ACCESS_KEY_ID=(SKEINU[A-Z2-7]{14})\n/.exec(await run('access-key create', 'ann')) ?? []
  const ann = as('ann')
  assert.ok((await ann.accessKeys.list()).some((key) => key.id === id && key.user === 'ann'))
  assert.ok((await ann.accessKeys.list()).every((key) => key.user === 'ann'))
  const roots = (await root.accessKeys.list()).find((key) => key.id.startsWith('SKEINR'))?.id ?? ''
  const denied = { code: 'permission-denied' }
  await assert.rejects(ann.accessKeys.create({ user: 'root' }), denied)
  await assert.rejects(ann.accessKeys.revoke(roots), denied)
  await assert.rejects(ann.buckets.create('more'), denied)
  await assert.rejects(ann.buckets.allow('films', 'ann', 'read'), denied)
  await ann.accessKeys.revoke(id)
  assert.ok((await ann.accessKeys.list()).every((key) => key.id !== id))
  ann.close()
  assert.equal(await run('bucket allow films ann read', 'root'), 'ann may read films.\n')
  assert.equal(await run('bucket users films', 'root'), 'read ann\n')
  assert.match(await run('bucket allow films ann write', 'root'), /read, readwrite/)
})

test('only root can change versioning or delete versions', async () => {
  await root.buckets.create('kept')
  await root.buckets.allow('kept', 'ann', 'readwrite')
  const ann = await keyOf(root, 'ann')
  const body = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  assert.equal((await ann('PUT', '/kept?versioning', { body })).code, 'AccessDenied')
  assert.equal((await all('PUT', '/kept?versioning', { body })).status, 200)
  await eventually(ann, ['PUT', '/kept/hers'], 200)
  const id = String((await ann('HEAD', '/kept/hers')).fields['x-amz-version-id'])
  const version = `/kept/hers?versionId=${id}`
  assert.equal((await ann('DELETE', version)).code, 'AccessDenied')
  const many = `<Delete><Object><Key>hers</Key><VersionId>${id}</VersionId></Object></Delete>`
  assert.match((await ann('POST', '/kept?delete', { body: many })).body, /<Error>.*AccessDenied/)
  assert.equal((await ann('DELETE', '/kept/hers')).status, 204)
  assert.equal((await ann('GET', version)).body, 'x')
  assert.equal((await all('DELETE', version)).status, 204)
  assert.equal((await ann('GET', version)).code, 'NoSuchVersion')
})

test('a presigned URL grants read access to one object for a minute, within its user’s permissions', async () => {
  const dora = await root.users.add('dora', 'secret').then(() => as('dora'))
  const [host = '', other = ''] = cluster.endpoints
  await assert.rejects(dora.buckets.listObjects('photos'), { code: 'permission-denied' })
  const early = await dora.buckets.presign('photos', 'a', host)
  const statusOf = async (path: string, at = host, method = 'GET'): Promise<number> =>
    (await fetch(`http://${at}${path}`, { method })).status
  assert.equal(await statusOf(early), 403)
  await root.buckets.allow('photos', 'dora', 'read')
  assert.equal(await statusOf(early), 200)
  const { entries } = await dora.buckets.listObjects('photos', { limit: 1 })
  assert.deepEqual(
    entries.map(({ key, sizeBytes }) => [key, sizeBytes]),
    [['a', 3]],
  )
  const path = await dora.buckets.presign('photos', 'a', host)
  const answer = await fetch(`http://${host}${path}`)
  assert.equal(await answer.text(), 'old')
  assert.equal(answer.headers.get('content-disposition'), "attachment; filename*=UTF-8''a")
  assert.equal(answer.headers.get('content-type'), 'application/octet-stream')
  // The signature covers the object, the host and the method.
  assert.equal(await statusOf(path.replace('/photos/a?', '/photos/b?')), 403)
  assert.equal(await statusOf(path.replace('X-Amz-Expires=60', 'X-Amz-Expires=600')), 403)
  assert.equal(await statusOf(path, host, 'DELETE'), 403)
  assert.equal(await statusOf(path, other), 403)
  await root.users.delete('dora')
  dora.close()
})
