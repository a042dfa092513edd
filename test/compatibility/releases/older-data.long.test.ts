/**
 * Tests that each release's data can be opened and restored: a backup, and the data directory of a killed server, whose
 * last writes are only in the WAL. SKEIN_MAKE_OLDER_DATA=0.3.0 regenerates both with that release.
 */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { untilTrue } from '../../../src/cli/cli.testkit.ts'
import { compareVersions, RELEASED, text, type Result } from '../../../src/platform/base/index.ts'
import { type Client, codecs, type EmbeddedServer, Skein, type StartOptions } from '../../../src/index.ts'
import { restoreServer } from '../../../src/cluster/member/index.ts'
import { freePorts, openNodeWorld } from '../../../src/platform/world/node/index.ts'
import { buildOlder, type Release, RELEASES } from './older.testkit.ts'
import { serverProcesses } from '../../support/processes.testkit.ts'
import { s3Client } from '../../support/s3.testkit.ts'

/** The path of a release's fixture: compressed JSON that maps file paths to base64 content. */
const fileOf = ({ commit }: Release): string =>
  fileURLToPath(new URL(`../../../../test/data/${commit}.json.br`, import.meta.url))
const CLI = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))
const KEY = new Uint8Array(32).fill(0x55)
/** Keeps the access key beside the data, because only its owner knows the secret. */
const KEY_FILE = 'access-key.json'

/** Writes every kind of command that 0.1.0 has in its log, except changes of members. */
async function write(client: Client, round: string): Promise<void> {
  const lease = await client.grantLease(1_000_000)
  await client.put(`kept ${round}`, 'first')
  await client.put(`kept ${round}`, 'second')
  await client.put(`leased ${round}`, 'x', { lease: lease.id })
  await client.put(`deleted ${round}`, 'x')
  await client.delete(`deleted ${round}`)
}

/** Writes what came with 0.2.0: users, a strong space, and each kind of value in an available one. */
async function writeSpaces(client: Client, round: string): Promise<void> {
  await client.users.add(`ann ${round}`, 'a password')
  await client.users.roles.add(`reader ${round}`)
  await client.users.roles.allow(`reader ${round}`, 'read', { prefix: 'kept' })
  await client.users.grant(`ann ${round}`, `reader ${round}`)
  const { spaces } = client
  if ((await spaces.list()).length === 1) {
    await spaces.create('orders', { replicas: 1 })
    await spaces.create('carts', { replicas: 1, kind: 'available' })
  }
  await spaces.allow('carts', `ann ${round}`, 'readwrite')
  await client.space('orders').put(round, 'order')
  const carts = client.space('carts', { kind: 'available' })
  await carts.register('note').put(round)
  await carts.counter('visits').add(3)
  await carts.set('books').add(round)
}

type AccessKey = { readonly id: string; readonly secret: string }

/** A small object is stored inline, and a large one as a blob on the server's disk. */
const FILES = { small: Buffer.from('a small file'), large: Buffer.alloc(3_000_000, 'a large file, ') }

/** Writes the features of 0.3.0: a sharded space, a queue with server-side dispatch, and objects. */
async function writeFiles(client: Client, round: string, endpoint: string, key: AccessKey): Promise<void> {
  const { spaces, buckets } = client
  if ((await buckets.list()).length === 0) {
    await spaces.createSharded('visitors', { replicas: 1, splits: ['m/'] })
    await spaces.create('jobs', { replicas: 1 })
    await buckets.create('photos')
  }
  const visitors = client.space('visitors', { kind: 'sharded' })
  for (const folder of ['a', 'z']) await visitors.put(`${folder}/${round}`, round)
  const mails = client.space('jobs').queue('mails', codecs.text)
  await mails.push(`done ${round}`)
  await (await mails.take()).complete()
  await mails.push(round, { delayMs: 1 })
  const s3 = s3Client(endpoint, key)
  for (const [name, body] of Object.entries(FILES))
    assert.equal((await s3('PUT', `/photos/${name}-${round.replaceAll(' ', '-')}`, { body })).status, 200)
}

const RULES =
  '<LifecycleConfiguration><Rule><ID>drafts</ID><Status>Enabled</Status><Filter><Prefix>drafts/</Prefix></Filter>' +
  '<Expiration><Days>90</Days></Expiration></Rule></LifecycleConfiguration>'
const VERSIONS = [FILES.large, FILES.small]

/** Writes what came with 0.4.0: a lifecycle rule, and two versions of an object under a delete marker. */
async function writeVersions(client: Client, round: string, endpoint: string, key: AccessKey): Promise<void> {
  const s3 = s3Client(endpoint, key)
  const bucket = round.replaceAll(' ', '-')
  await client.buckets.create(bucket)
  const versioning = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  assert.equal((await s3('PUT', `/${bucket}?versioning`, { body: versioning })).status, 200)
  assert.equal((await s3('PUT', `/${bucket}?lifecycle`, { body: RULES })).status, 200)
  for (const body of VERSIONS) assert.equal((await s3('PUT', `/${bucket}/report`, { body })).status, 200)
  assert.equal((await s3('DELETE', `/${bucket}/report`)).status, 204)
}

const knowsBatches = ({ version }: Release): boolean => compareVersions(version, '0.5.0') >= 0
const BATCH = ['first', 'second', 'third', 'fourth']

/** Writes what came with 0.5.0: a job's result, and a batched queue whose segment is partly completed. */
async function writeBatches(client: Client, round: string): Promise<void> {
  const batched = client.space('jobs').queue(`batched ${round}`, codecs.text)
  await batched.configure({ batched: true })
  await batched.push('report', { id: 'report', keepResult: '3650d' })
  await (await batched.take()).completeWith({ pages: 3 })
  await Promise.all(BATCH.map(async (value) => batched.push(value)))
  await (await batched.take()).complete()
}

const knowsFlowControl = ({ version }: Release): boolean => compareVersions(version, '0.6.0') >= 0

/** Writes what came with 0.6.0: a queue with defaults and ordered groups, and a public prefix. */
async function writeFlowControl(client: Client, round: string): Promise<void> {
  const grouped = client.space('jobs').queue(`grouped ${round}`, codecs.text)
  await grouped.configure({ groups: { concurrency: 1 }, defaults: { attempts: 5 } })
  await grouped.pushMany(BATCH, { group: 'ann' })
  await (await grouped.take()).complete()
  await client.buckets.makePublic('photos', { prefix: `small-${round.replaceAll(' ', '-')}` })
}

const knowsJobOrder = ({ version }: Release): boolean => compareVersions(version, '0.7.0') >= 0

/** Writes what came with 0.7.0: wide priorities, a push to the front, a stored schedule and a cross-shard transaction. */
async function writeJobOrder(client: Client, round: string): Promise<void> {
  const ordered = client.space('jobs').queue(`ordered ${round}`, codecs.text)
  await ordered.push('fourth', { priority: -1000 })
  await ordered.push('third', { attempts: 2 })
  await ordered.push('second', { front: true })
  await ordered.push('first', { priority: 1000 })
  await client.space('jobs').queue(`scheduled ${round}`, codecs.text).schedules.set('leap', { cron: '0 0 29 2 *' }, 'x')
  const visitors = client.space('visitors', { kind: 'sharded' })
  const puts = ['a', 'z'].map((folder) => visitors.op.put(`${folder}/${round}`, round))
  await visitors
    .txn({ acrossPartitions: true })
    .do(...puts)
    .commit()
}

const knowsPacks = ({ version }: Release): boolean => compareVersions(version, '0.8.0') >= 0
/** With this quota, servers pack small objects once they have 1 MiB of them. */
const PACKING_QUOTA = ['--object-quota-bytes', `${4 * 2 ** 20}`]
const PACKED = Array.from({ length: 60 }, (_, n) => Buffer.alloc(20_000, `object ${n} `))

/** Writes what came with 0.8.0: automatically packed jobs with retry options, a debounced value, and packs of objects. */
async function writePacks(client: Client, round: string, directory: string): Promise<void> {
  const packed = client.space('jobs').queue(`packed ${round}`, codecs.text)
  await packed.push('starts the packing')
  await (await packed.take()).complete()
  await packed.pushMany(BATCH, { attempts: 7 })

  const debounced = client.space('jobs').queue(`debounced ${round}`, codecs.text)
  const debounce = { id: 'index', replace: true, afterActive: true }
  await debounced.push('active', debounce)
  await debounced.take()
  await debounced.push('next', debounce)

  const hasPack = (): boolean =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => /[0-9a-f]{32}-\d+$/.test(name))
      .map((name) => readFileSync(join(directory, name)))
      .some((blob) => PACKED.filter((content) => blob.includes(content.subarray(0, 100))).length > 1)
  for (const [n, content] of PACKED.entries()) await client.bucket('photos').put(`packed ${round}/${n}`, content)
  await untilTrue('a blob holds several objects', hasPack)
}

async function make(release: Release): Promise<void> {
  const older = buildOlder(release.commit)
  const servers = await serverProcesses(1, knowsPacks(release) ? PACKING_QUOTA : [])
  const client = Skein.connect({ endpoints: servers.endpoints })
  const start = async (): Promise<void> => {
    servers.start(0, { program: older })
    await servers.healthy(0)
  }
  await start()
  const key = release.knowsFiles ? await client.accessKeys.create() : undefined
  const writeAll = async (round: string): Promise<void> => {
    await write(client, round)
    if (release.knowsSpaces) await writeSpaces(client, round)
    if (key !== undefined) await writeFiles(client, round, servers.endpoints[0] ?? '', key)
    if (key !== undefined && release.knowsVersions) await writeVersions(client, round, servers.endpoints[0] ?? '', key)
    if (knowsBatches(release)) await writeBatches(client, round)
    if (knowsFlowControl(release)) await writeFlowControl(client, round)
    if (knowsJobOrder(release)) await writeJobOrder(client, round)
    if (knowsPacks(release)) await writePacks(client, round, servers.directory)
  }
  await writeAll('in the engine')
  await servers.stop(0)
  await start()
  await writeAll('in the log')
  const files: Record<string, string> = {}
  const keep = (name: string): void => {
    const root = join(servers.directory, name)
    if (statSync(root).isFile()) files[name] = readFileSync(root, 'base64')
    else if (statSync(root).isDirectory())
      for (const child of readdirSync(root)) if (child !== 'server.log') keep(`${name}/${child}`)
  }
  const backup = (name: string, ...options: readonly string[]): void => {
    const file = join(servers.directory, name)
    execFileSync(process.execPath, [older, 'backup', file, ...options, '--endpoints', servers.endpoints.join()])
    keep(name)
  }
  backup('backup')
  if (release.knowsSpaces) for (const space of ['orders', 'carts']) backup(space, '--space', space)
  if (release.knowsFiles) for (const space of ['visitors', 'jobs']) backup(space, '--space', space)
  if (release.knowsVersions) backup('everything', '--all-spaces', '--files')
  if (key !== undefined) files[KEY_FILE] = Buffer.from(JSON.stringify(key)).toString('base64')
  await servers.kill(0)
  client.close()
  keep('S1')
  writeFileSync(fileOf(release), brotliCompressSync(JSON.stringify(files)))
  await servers.close()
}

for (const release of RELEASES) if (process.env['SKEIN_MAKE_OLDER_DATA'] === release.version) await make(release)

/** Returns all keys with their values and revisions, as this server has them. */
async function contentsOf(client: Client): Promise<readonly string[]> {
  const found: string[] = []
  for await (const kv of client.scan({ prefix: '' })) {
    found.push(`${text(kv.key)}=${text(kv.value)} ${kv.createRevision} ${kv.modRevision} ${kv.lease > 0n}`)
  }
  return found
}

const CONTENTS = [
  'kept in the engine=second 2 3 false',
  'kept in the log=second 7 8 false',
  'leased in the engine=x 4 4 true',
  'leased in the log=x 9 9 true',
]

/** The test's servers, which are stopped before its directory is removed. */
const opened: EmbeddedServer[] = []

/** Puts the files into a new directory. Returns the options of a server with the name to which they belong. */
async function unpack(
  t: TestContext,
  release: Release,
): Promise<{ readonly directory: string; readonly options: StartOptions & { readonly listen: string } }> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-older-data-'))
  t.after(async () => {
    await Promise.all(opened.splice(0).map((server) => server.stop()))
    rmSync(directory, { recursive: true, force: true })
  })
  const files = JSON.parse(brotliDecompressSync(readFileSync(fileOf(release))).toString()) as Record<string, string>
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), Buffer.from(content, 'base64'))
  }
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const server = { name: 'S1', cluster: [{ name: 'S1', address }], listen: address }
  const options = { ...server, clusterKey: KEY, electionTimeoutMs: 300, dataDirectory: join(directory, 'S1') }
  return { directory, options }
}

/** Checks what `writeSpaces` has written, except the values of the available space. */
async function assertSpaces(client: Client): Promise<void> {
  assert.deepEqual(await client.users.list(), ['ann in the engine', 'ann in the log'])
  assert.deepEqual(await client.users.get('ann in the log'), ['reader in the log'])
  assert.equal((await client.users.roles.get('reader in the log'))[0]?.right, 'read')
  const spaces = await client.spaces.list()
  const named = spaces.map(({ name, kind }) => `${name} ${kind}`)
  for (const space of ['carts available', 'default strong', 'orders strong']) assert.ok(named.includes(space), space)
  assert.deepEqual(
    (await client.spaces.users('carts')).map(({ name, right }) => `${name} ${right}`),
    ['ann in the engine readwrite', 'ann in the log readwrite'],
  )
  assert.deepEqual(await contentsOf(client.space('orders')), [
    'in the engine=order 2 2 false',
    'in the log=order 3 3 false',
  ])
}

async function assertValues(client: Client): Promise<void> {
  const carts = client.space('carts', { kind: 'available' })
  assert.deepEqual(await carts.register('note').all(), ['in the log'])
  assert.equal(await carts.counter('visits').get(), 6)
  assert.deepEqual(await carts.set('books').values(), ['in the engine', 'in the log'])
}

const ROUNDS = ['in-the-engine', 'in-the-log']
const accessKeyIn = (directory: string) => JSON.parse(readFileSync(join(directory, KEY_FILE), 'utf8')) as AccessKey

async function assertVersions(endpoint: string, key: AccessKey): Promise<void> {
  const s3 = s3Client(endpoint, key)
  for (const bucket of ROUNDS) {
    assert.equal((await s3('GET', `/${bucket}/report`)).fields['x-amz-delete-marker'], 'true')
    const listing = (await s3('GET', `/${bucket}?versions`)).bytes.toString()
    const ids = Array.from(listing.matchAll(/<Version>.*?<VersionId>(.*?)</g), ([, id]) => id).toReversed()
    assert.equal(ids.length, VERSIONS.length)
    for (const [i, body] of VERSIONS.entries())
      assert.ok((await s3('GET', `/${bucket}/report?versionId=${ids[i]}`)).bytes.equals(body), `${bucket} ${i}`)
  }
}

/** Reads the objects with the original access key, whose secret derives from the cluster key. */
async function assertFiles(client: Client, endpoint: string, directory: string): Promise<void> {
  assert.deepEqual(
    (await client.buckets.list()).map(({ name }) => name).filter((name) => !ROUNDS.includes(name)),
    ['photos'],
  )
  const s3 = s3Client(endpoint, accessKeyIn(directory))
  for (const round of ROUNDS)
    for (const [name, body] of Object.entries(FILES)) {
      const { status, bytes } = await s3('GET', `/photos/${name}-${round}`)
      assert.equal(status, 200)
      assert.ok(bytes.equals(body), `${name} ${round}`)
    }
}

async function assertWide(client: Client): Promise<void> {
  const found: string[] = []
  for await (const { key, value } of client.space('visitors', { kind: 'sharded' }).scan({ prefix: '' }))
    found.push(`${key}=${value}`)
  assert.deepEqual(
    found,
    ['a', 'z'].flatMap((folder) => ['in the engine', 'in the log'].map((round) => `${folder}/${round}=${round}`)),
  )
}

/** Processes the pending jobs, and checks that no completed one is redelivered. */
async function assertJobs(client: Client): Promise<void> {
  const mails = client.space('jobs').queue('mails', codecs.text)
  const found: string[] = []
  for (const _ of ['in the engine', 'in the log']) {
    const job = await mails.take()
    found.push(job.value)
    await job.complete()
  }
  assert.deepEqual(found.toSorted(), ['in the engine', 'in the log'])
  assert.deepEqual(await mails.counts().then(({ waiting, delayed }) => waiting + delayed), 0)
}

async function assertBatches(client: Client): Promise<void> {
  for (const round of ['in the engine', 'in the log']) {
    const batched = client.space('jobs').queue(`batched ${round}`, codecs.text)
    assert.deepEqual(await batched.result('report', { timeoutMs: 10_000 }), { pages: 3 })
    for (const value of BATCH.slice(1)) {
      const job = await batched.take()
      assert.equal(job.value, value)
      await job.complete()
    }
    assert.equal((await batched.counts()).waiting, 0)
  }
}

async function assertGroups(client: Client): Promise<void> {
  for (const round of ['in the engine', 'in the log']) {
    const grouped = client.space('jobs').queue(`grouped ${round}`, codecs.text)
    const { groups, defaults } = await grouped.settings()
    assert.deepEqual([groups?.concurrency, defaults?.attempts], [1, 5])
    for (const value of BATCH.slice(1)) {
      const job = await grouped.take()
      assert.deepEqual([job.group, job.value], ['ann', value])
      await job.complete()
    }
    assert.equal(await grouped.size(), 0)
  }
}

async function assertJobOrder(client: Client): Promise<void> {
  for (const round of ['in the engine', 'in the log']) {
    const ordered = client.space('jobs').queue(`ordered ${round}`, codecs.text)
    for (const value of BATCH) {
      const job = await ordered.take()
      assert.equal(job.value, value)
      await job.complete()
    }
    const names: string[] = []
    for await (const { name } of client.space('jobs').queue(`scheduled ${round}`).schedules.list()) names.push(name)
    assert.deepEqual(names, ['leap'])
  }
}

async function assertPackedJobs(client: Client): Promise<void> {
  for (const round of ['in the engine', 'in the log']) {
    const packed = client.space('jobs').queue(`packed ${round}`, codecs.text)
    for (const value of BATCH) {
      const job = await packed.take()
      assert.deepEqual([job.value, job.maxAttempts], [value, 7])
      await job.complete()
    }
  }
}

/** Waits until the lease of the worker that held the active job has expired. */
async function assertDebounced(client: Client): Promise<void> {
  for (const round of ['in the engine', 'in the log']) {
    const debounced = client.space('jobs').queue(`debounced ${round}`, codecs.text)
    for (const value of ['active', 'next']) {
      const job = await debounced.take()
      assert.equal(job.value, value)
      await job.complete()
    }
  }
}

async function assertPackedObjects(client: Client): Promise<void> {
  for (const round of ['in the engine', 'in the log'])
    for (const [n, content] of PACKED.entries()) {
      const object = await client.bucket('photos').get(`packed ${round}/${n}`)
      assert.ok(object !== undefined && content.equals(await object.bytes()), `${round} ${n}`)
    }
}

async function assertPublicPrefixes(endpoint: string): Promise<void> {
  const isPublic = async (key: string): Promise<boolean> =>
    (await fetch(`http://${endpoint}/photos/${key}`, { method: 'HEAD' })).ok
  for (const round of ROUNDS)
    assert.deepEqual([await isPublic(`small-${round}`), await isPublic(`large-${round}`)], [true, false])
}

/** Starts a server that is stopped after the test, even on failure. */
async function open(options: StartOptions): Promise<EmbeddedServer> {
  const server = await Skein.start(options)
  opened.push(server)
  return server
}

for (const release of RELEASES.slice(0, -1)) {
  const { version, knowsSpaces, knowsFiles, knowsVersions } = release
  test(`a data directory of ${version} is opened, and every entry of its log is understood`, async (t) => {
    const { directory, options } = await unpack(t, release)
    const first = await open(options)
    assert.deepEqual(await contentsOf(first.client), CONTENTS)
    assert.equal((await first.client.put('new', 'x')).revision, 12)
    assert.equal(first.status().level, RELEASED.find((one) => one.version === version)?.level)
    if (knowsSpaces) {
      await assertSpaces(first.client)
      await assertValues(first.client)
    }
    if (knowsFiles) {
      await assertFiles(first.client, options.listen, directory)
      await assertWide(first.client)
      await assertJobs(first.client)
    }
    if (knowsBatches(release)) await assertBatches(first.client)
    if (knowsFlowControl(release)) {
      await assertGroups(first.client)
      await assertPublicPrefixes(options.listen)
    }
    if (knowsJobOrder(release)) await assertJobOrder(first.client)
    if (knowsPacks(release)) {
      await assertPackedJobs(first.client)
      await assertPackedObjects(first.client)
      await assertDebounced(first.client)
    }
    if (knowsVersions) {
      await assertVersions(options.listen, accessKeyIn(directory))
      const rules = await s3Client(options.listen, accessKeyIn(directory))('GET', '/in-the-log?lifecycle')
      assert.match(rules.bytes.toString(), /<Prefix>drafts\/<\/Prefix>.*<Days>90</)
    }
    await first.stop()
    // Without the engine, the server applies the whole log once more. Available spaces keep no log for that.
    rmSync(join(options.dataDirectory, 'engine'), { recursive: true })
    const second = await open(options)
    assert.deepEqual(await contentsOf(second.client), [...CONTENTS, 'new=x 12 12 false'])
    if (knowsSpaces) await assertSpaces(second.client)
    if (knowsFiles) {
      await assertFiles(second.client, options.listen, directory)
      await assertWide(second.client)
    }
    if (knowsVersions) await assertVersions(options.listen, accessKeyIn(directory))
    await second.stop()
  })

  test(`a backup of ${version} is restored`, async (t) => {
    const { directory, options } = await unpack(t, release)
    const world = openNodeWorld({
      onFail: (violation) => {
        throw violation
      },
    })
    const target = { dataDirectory: join(directory, 'restored'), clusterToken: 'new' }
    const restored = await new Promise<Result<unknown>>((done) =>
      restoreServer(
        world,
        { ...target, name: options.name, cluster: options.cluster ?? [], file: join(directory, 'backup') },
        done,
      ),
    )
    world.stop()
    assert.ok(restored.ok, restored.ok ? '' : restored.error.message)
    const server = await open({ ...options, ...target })
    assert.deepEqual(await contentsOf(server.client), CONTENTS)
    if (!knowsSpaces) return
    for (const space of ['orders', 'carts', ...(knowsFiles ? ['visitors', 'jobs'] : [])]) {
      const what = ['restore', join(directory, space), '--space', space, '--endpoints', options.listen]
      await promisify(execFile)(process.execPath, [CLI, ...what])
    }
    assert.deepEqual(await server.client.users.list(), ['ann in the engine', 'ann in the log'])
    assert.equal((await server.client.space('orders').get('in the log'))?.version, 1)
    await assertValues(server.client)
    // Once the upgrade is finished, the same file keeps its revisions, which a bump requires.
    await server.client.maintenance.finishUpgrade()
    const exact = ['restore', join(directory, 'orders'), '--space', 'exact', '--bump-revision', '100']
    await promisify(execFile)(process.execPath, [CLI, ...exact, '--endpoints', options.listen])
    assert.deepEqual(await contentsOf(server.client.space('exact')), [
      'in the engine=order 2 2 false',
      'in the log=order 3 3 false',
    ])
    assert.equal((await server.client.space('exact').put('new', '')).revision, 104)
    if (!knowsFiles) return
    await assertWide(server.client)
    await assertJobs(server.client)
    if (knowsBatches(release)) await assertBatches(server.client)
    if (knowsFlowControl(release)) await assertGroups(server.client)
    if (knowsJobOrder(release)) await assertJobOrder(server.client)
    if (knowsPacks(release)) await assertPackedJobs(server.client)
  })

  if (!knowsVersions) continue
  test(`a backup of ${version} with objects and their versions is restored`, async (t) => {
    const { directory, options } = await unpack(t, release)
    const { client } = await open({ ...options, dataDirectory: join(directory, 'restored') })
    const what = [
      'restore',
      join(directory, 'everything'),
      '--all-spaces',
      '--copies',
      '1',
      '--endpoints',
      options.listen,
    ]
    await promisify(execFile)(process.execPath, [CLI, ...what])
    const key = await client.accessKeys.create()
    writeFileSync(join(directory, KEY_FILE), JSON.stringify(key))
    await assertFiles(client, options.listen, directory)
    await assertVersions(options.listen, key)
    await assertValues(client)
    await assertWide(client)
    await assertJobs(client)
    if (!knowsFlowControl(release)) return
    await assertGroups(client)
    await assertPublicPrefixes(options.listen)
    if (knowsPacks(release)) await assertPackedObjects(client)
  })
}
