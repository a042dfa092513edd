/** The data that outlives the windows: users, spaces and a constant stock, and their comparison after a restore. */
import { createHash } from 'node:crypto'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { codecs } from '../../../src/client/index.ts'
import { liveContents } from '../../../src/lab/scenarios/mixed/backup-model.ts'
import { APPLICATION_USER, enableAuth, ROOT } from '../../../src/lab/scenarios/mixed/users.ts'
import { contentOf } from '../../../src/lab/scenarios/s3-register.ts'
import { BUCKET } from '../../../src/lab/scenarios/s3-retries.ts'
import type { Signer } from '../../../src/objects/s3/index.ts'
import { equalBytes, refuse, SkeinError } from '../../../src/platform/base/index.ts'
import { retry, type SoakCluster } from './cluster.ts'
import { packsIn, SMALL_STOCK, smallContentOf, wrongSmallObjects } from './packed-objects.ts'
import { AVAILABLE_SPACE, PARTITION_KEYS, sendS3, SHARDED_SPACE, VERSIONED_BUCKET } from './space-workloads.ts'
import { STRONG_SPACE } from './strong-workloads.ts'
import type { Soak } from './windows.ts'

const STOCK_KEYS = Array.from({ length: 1_000 }, (_, i) => `stock/${i}`)
const STOCK_OBJECTS = Array.from({ length: 12 }, (_, i) => `stock/${i}`)
const KEYS_PER_TRANSACTION = 100
const SPACES = [
  ['default', 'strong'],
  [STRONG_SPACE, 'strong'],
  [SHARDED_SPACE, 'sharded'],
  [AVAILABLE_SPACE, 'available'],
] as const
const MAX_DIFFERENCES = 5

const stockValue = (key: string): string => key.padEnd(256, '.')

async function create(step: () => Promise<unknown>): Promise<void> {
  await retry(async () =>
    step().catch((error: unknown) => {
      if (!(error instanceof SkeinError && error.code === 'space-exists')) throw error
    }),
  )
}

/** Enables authentication, creates the spaces and buckets, and writes the stock. Returns the S3 keys. */
export async function populate(cluster: SoakCluster): Promise<Pick<Soak, 'signer' | 'rootSigner'>> {
  const root = cluster.connect(ROOT)
  const { username } = APPLICATION_USER
  try {
    await retry(async () => enableAuth(root))
    await create(async () => root.spaces.create(STRONG_SPACE))
    await retry(async () => enableAuth(root.space(STRONG_SPACE)))
    await create(async () => root.spaces.createSharded(SHARDED_SPACE, { splits: [PARTITION_KEYS[2]] }))
    await create(async () =>
      root.spaces.create(AVAILABLE_SPACE, { kind: 'available', replicas: cluster.layout.voters }),
    )
    for (const space of [SHARDED_SPACE, AVAILABLE_SPACE])
      await retry(async () => root.spaces.allow(space, username, 'readwrite'))
    for (const bucket of [BUCKET, VERSIONED_BUCKET]) {
      await create(async () => root.buckets.create(bucket))
      await retry(async () => root.buckets.allow(bucket, username, 'readwrite'))
    }
    await retry(async () => root.space(AVAILABLE_SPACE, { kind: 'available' }).set('stock').add('stock'))
    // Longer than any window, also in shortened days.
    await retry(async () => root.buckets.keepVersions(VERSIONED_BUCKET, { days: 30 }))
    const signer = await retry(async () => root.accessKeys.create({ user: username }))
    const view = root.with({ codec: codecs.text })
    for (let at = 0; at < STOCK_KEYS.length; at += KEYS_PER_TRANSACTION) {
      const puts = STOCK_KEYS.slice(at, at + KEYS_PER_TRANSACTION).map((key) => view.op.put(key, stockValue(key)))
      await retry(async () =>
        view
          .txn()
          .do(...puts)
          .commit(),
      )
    }
    for (const [i, path] of STOCK_OBJECTS.entries())
      await retry(async () => transfer({ cluster, signer }, i, { method: 'PUT', path, body: contentOf(path) }))
    for (const key of SMALL_STOCK) await retry(async () => root.bucket(BUCKET).put(key, smallContentOf(key)))
    return { signer, rootSigner: await retry(async () => root.accessKeys.create()) }
  } finally {
    root.close()
  }
}

async function transfer(...[site, server, request]: Parameters<typeof sendS3>): Promise<Uint8Array> {
  const { status, body } = await sendS3(site, server, request)
  if (status !== 200) refuse('unreachable', `${request.method} ${request.path} got ${status}`)
  return body
}

/** Every key, CRDT and object, read as the application. Keys with a lease are left out, because it may expire. */
export async function readEverything(cluster: SoakCluster, signer: Signer): Promise<ReadonlyMap<string, string>> {
  const root = cluster.connect(ROOT)
  const contents = new Map<string, string>()
  try {
    for (const [space, kind] of SPACES)
      for (const [key, { value, expires }] of await liveContents(root, space, kind))
        if (!expires) contents.set(`${key} in ${space}`, value)
    for (const prefix of ['stock/', 'object/', 'small/windows/'])
      for (const [i, { key }] of (await root.buckets.listObjects(BUCKET, { prefix })).entries.entries()) {
        const body = await transfer({ cluster, signer }, i, { method: 'GET', path: key })
        contents.set(`${key} in ${BUCKET}`, createHash('sha256').update(body).digest('hex'))
      }
    for await (const { key } of root.bucket(BUCKET).list({ prefix: 'library/' })) {
      const body = await (await root.bucket(BUCKET).get(key))?.bytes()
      if (body !== undefined) contents.set(`${key} in ${BUCKET}`, createHash('sha256').update(body).digest('hex'))
    }
    return contents
  } finally {
    root.close()
  }
}

/** Checks, as the application, that the stock is as it was written, and that no replica's hash has raised an alarm. */
async function checkStock(cluster: SoakCluster, signer: Signer): Promise<readonly string[]> {
  const [application, root] = [cluster.connect(APPLICATION_USER), cluster.connect(ROOT)]
  try {
    const entries = await application.with({ codec: codecs.text }).scan({ prefix: 'stock/' }).all()
    const values = new Map(entries.map(({ key, value }) => [key, value]))
    const wrong = STOCK_KEYS.filter((key) => values.get(key) !== stockValue(key)).map((key) => `the key ${key}`)
    for (const [i, path] of STOCK_OBJECTS.entries())
      if (!equalBytes(await transfer({ cluster, signer }, i, { method: 'GET', path }), contentOf(path)))
        wrong.push(`the object ${path}`)
    for (const key of await wrongSmallObjects(application, SMALL_STOCK)) wrong.push(`the object ${key}`)
    const alarms = (await root.maintenance.alarms()).map(({ alarm }) => `the alarm ${alarm} is raised`)
    return [...wrong.slice(0, MAX_DIFFERENCES).map((what) => `${what} is not as it was written`), ...alarms]
  } finally {
    application.close()
    root.close()
  }
}

/** Backs up the idle cluster, stops it, restores the backup into `fresh` on the same hosts, and compares the two. */
export async function restoreAndCompare(
  soak: Soak,
  target: string,
  fresh: SoakCluster,
  beforeLoss: () => Promise<void>,
): Promise<void> {
  const { cluster, signer } = soak
  for (const problem of await retry(async () => checkStock(cluster, signer))) soak.fail(`at the end: ${problem}`)
  await retry(async () => packsIn(cluster.directory).size > 0 || refuse('timed-out', 'no server has a pack'))
  // It exits with 0 only for a complete snapshot, which `backup verify` demands of the newest.
  await retry(async () => cluster.skein('backup', 'create', target))
  const expected = await retry(async () => readEverything(cluster, signer))
  await beforeLoss()
  await cluster.stop()
  await cluster.skein('backup', 'verify', target).catch((error: Error) => soak.fail(error.message))
  // A skip would close the notary's tree. The restore of the archives skips.
  await restoreInto(soak, fresh, { title: 'the backup', args: [target, '--keep-revisions'], expected })
}

type Restore = {
  readonly title: string
  /** The target and the flags of `skein restore`. */
  readonly args: readonly string[]
  readonly expected: ReadonlyMap<string, string>
  /** Whether the manual predicts this failure of the command. The comparison follows all the same. */
  readonly allows?: (error: Error) => boolean
}

/** Starts `fresh`, restores the whole cluster into it, and compares it with what the original had. */
export async function restoreInto(soak: Soak, fresh: SoakCluster, restore: Restore): Promise<void> {
  const { title, args, expected, allows } = restore
  const { cluster, signer } = soak
  // Access keys work only with the old cluster key.
  const keyFile = join(fresh.directory, 'cluster-key')
  copyFileSync(join(cluster.directory, 'cluster-key'), keyFile)
  await fresh.start()
  await fresh
    .skein('restore', ...args, '--whole-cluster', '--no-pause-queues', '--key-file', keyFile)
    .catch((error: Error) => {
      if (allows?.(error) !== true) throw error
    })
  // An available space is read at any replica, so they must have converged.
  const found = await retry(async () => {
    const root = fresh.connect(ROOT)
    const lags = await root
      .space(AVAILABLE_SPACE, { kind: 'available' })
      .replicationLag()
      .finally(() => root.close())
    if (lags.some(({ lacks }) => lacks !== 0))
      refuse('unreachable', `the replicas of ${AVAILABLE_SPACE} do not converge`)
    return readEverything(fresh, signer)
  })
  const different = [...new Set([...expected.keys(), ...found.keys()])].filter(
    (key) => expected.get(key) !== found.get(key),
  )
  for (const key of different.slice(0, MAX_DIFFERENCES))
    soak.fail(`restore of ${title}: ${key} was ${expected.get(key) ?? 'absent'}, and is ${found.get(key) ?? 'absent'}`)
  for (const problem of await retry(async () => checkStock(fresh, signer))) soak.fail(`restore of ${title}: ${problem}`)
  soak.log(
    `restored ${title} into a new cluster: ${different.length} of ${expected.size} keys, CRDTs and objects differ`,
  )
}
