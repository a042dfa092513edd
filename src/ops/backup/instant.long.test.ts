/** A backup of a busy cluster is one instant, or records why it is not. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../client/index.ts'
import { clusterTest, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { backUp, BackupDirectory, openRestore } from '../../lab/index.ts'
import { refuse } from '../../platform/base/index.ts'
import { liveRecordOf } from '../../storage/mvcc/index.ts'
import { restoreBucket } from '../restore/index.ts'
import { isShardedKey } from './formats/index.ts'
import {
  chooseSnapshot,
  clusterSource,
  openInstant,
  prune,
  readSpace,
  verifiedChunks,
  type SaveReport,
} from './index.ts'

const ELECTION_TIMEOUT_MS = 1_000
const OPTIONS = { servers: 3, server: { electionTimeoutMs: ELECTION_TIMEOUT_MS } } as const

async function setUp(it: ClusterTest, spaces: readonly string[]) {
  await it.leader()
  await it.simulation.sleep(2_000)
  const { world } = it.simulation.process('operator')
  const options = { endpoints: it.cluster.endpoints }
  const client = connectClient(it.simulation.process('application').world, options)
  for (const name of spaces) await client.spaces.create(name)
  let onStep = (_text: string): void => undefined
  const context = new BackupDirectory().open('operator', { world, step: (text) => onStep(text) })
  const save = async (
    step = (_text: string): void => undefined,
    wrap = (own: Client): Client => own,
  ): Promise<SaveReport> => {
    onStep = step
    const own = connectClient(world, { ...options, onCall: ({ method }) => onStep(method) })
    return backUp({ world, client: wrap(own), options }, context).finally(() => own.close())
  }
  /** The number of keys of a saved space. */
  const countIn = async ({ manifest }: SaveReport, name: string): Promise<number> => {
    const saved = manifest.spaces.find((space) => space.name === name) ?? assert.fail(name)
    let count = 0
    const chunks = verifiedChunks(context, readSpace(context, saved), {
      onPairs(pairs) {
        for (const pair of pairs)
          if (name === 'shards' ? isShardedKey(pair) : liveRecordOf(pair.key, pair.value)?.type === 'pair') count++
      },
    })
    while ((await chunks.next()).done !== true);
    return count
  }
  return { client, context, save, countIn }
}

/** Writes one key after the other to each store in turn. The result stops that, and has the highest latency. */
function writeInTurn({ simulation }: ClusterTest, stores: readonly ((key: string) => Promise<unknown>)[]) {
  const state = { isStopped: false, slowestMs: 0 }
  const writing = (async () => {
    for (let key = 0; !state.isStopped; key++)
      for (const write of stores) {
        const beganMs = simulation.nowMs
        await write(String(key))
        state.slowestMs = Math.max(state.slowestMs, simulation.nowMs - beganMs)
      }
  })()
  return async (): Promise<number> => {
    state.isStopped = true
    await writing
    return state.slowestMs
  }
}

const putInto = (client: Client, name: string) => async (key: string) => client.space(name).put(key, '')

clusterTest('more spaces than a server has snapshots, shards and objects are one instant', OPTIONS, async (it) => {
  const names = Array.from({ length: 7 }, (_, i) => `space-${i}`)
  const { client, save, countIn } = await setUp(it, names)
  await client.spaces.createSharded('shards', { splits: ['5'] })
  await client.buckets.create('photos')
  const stores = [
    async (key: string) => client.bucket('photos').put(key, ''),
    ...names.map((name) => putInto(client, name)),
    async (key: string) => client.space('shards', { kind: 'sharded' }).put(key, ''),
  ]
  for (const write of stores) await write('0')
  const stop = writeInTurn(it, stores)
  for (let round = 0; round < 3; round++) {
    await it.simulation.sleep(100)
    const saved = await save()
    assert.deepEqual([saved.manifest.instant, saved.manifest.staleSpaces], [{ isCommon: true }, undefined])
    const counts = [saved.manifest.files?.count ?? 0]
    for (const name of [...names, 'shards']) counts.push(await countIn(saved, name))
    assert.deepEqual(
      counts,
      counts.toSorted((a, b) => b - a),
    )
    assert.ok(Math.max(...counts) - Math.min(...counts) <= 1 && Math.min(...counts) > 1, counts.join())
  }
  assert.ok((await stop()) < ELECTION_TIMEOUT_MS / 4)
  client.close()
})

clusterTest('a space without a quorum holds nobody up, and the others keep their instant', OPTIONS, async (it) => {
  const { client, save, countIn } = await setUp(it, ['first', 'second'])
  await client.spaces.create('lonely', { replicas: 1 })
  await client.space('lonely').put('key', '')
  await save()
  const host = it.cluster.servers.find(({ name }) => it.cluster.copyAt(name, 'lonely') !== undefined) ?? assert.fail()
  host.crash()
  await it.simulation.sleep(5_000)
  const stores = [putInto(client, 'first'), putInto(client, 'second')]
  for (const write of stores) await write('0')
  const stop = writeInTurn(
    it,
    stores.map((write) => async (key) => write(key).then(async () => it.simulation.sleep(20))),
  )
  const saved = await save()
  assert.ok((await stop()) < ELECTION_TIMEOUT_MS / 4)
  assert.deepEqual(saved.manifest.instant, { isCommon: true })
  assert.deepEqual(
    saved.manifest.staleSpaces?.map(({ name }) => name),
    ['lonely'],
  )
  assert.ok([0, 1].includes((await countIn(saved, 'first')) - (await countIn(saved, 'second'))))
  client.close()
})

clusterTest(
  'an instant of several spaces is common only if a second listing shows no new space',
  OPTIONS,
  async (it) => {
    const { client } = await setUp(it, ['first'])
    const { world } = it.simulation.process('lister')
    const options = {
      checksums: world,
      serializable: false,
      format: 'skein',
      servers: async () => [],
      warn() {},
    } as const
    const source = await clusterSource(client, options)
    const reasonWith = async (listing: Parameters<typeof openInstant>[2]): Promise<string> => {
      const instant = await openInstant(world, source.spaces, listing)
      await instant.close()
      const record = instant.record()
      return record.isCommon ? 'none' : record.reason
    }
    assert.equal(await reasonWith(source), 'none')
    await client.spaces.create('second')
    assert.match(await reasonWith(source), /^second was created/)
    assert.match(await reasonWith({ spaceNames: async () => refuse('no-leader', 'no leader') }), /could not be listed/)
    client.close()
  },
)

function withoutSessions(client: Client): Client {
  const backupSession: Client['maintenance']['backupSession'] = () =>
    Object.assign(client.maintenance.backupSession(), { read: async () => refuse('permission-denied', 'no session') })
  return { ...client, maintenance: { ...client.maintenance, backupSession } }
}

clusterTest('without an instant, a busy cluster is saved with its queues first', OPTIONS, async (it) => {
  const { client, save, countIn } = await setUp(it, ['data', 'jobs'])
  await client.space('jobs').queue('mails').push('waits')
  // So that a write falls between any two rounds.
  for (const { name } of it.cluster.servers) it.simulation.link('operator', name).impair({ addedMs: 30 })
  const order: string[] = []
  const stop = writeInTurn(it, [putInto(client, 'data'), putInto(client, 'jobs')])
  const saved = await save((text) => void order.push(text), withoutSessions)
  await stop()
  assert.deepEqual([saved.manifest.instant?.isCommon, saved.manifest.staleSpaces], [false, undefined])
  const positionOf = (name: string): number => {
    const [piece = ''] = saved.manifest.spaces.find((space) => space.name === name)?.pieces ?? []
    return order.findIndex((text) => text.includes(piece))
  }
  assert.ok(positionOf('jobs') >= 0 && positionOf('jobs') < Math.min(positionOf('data'), positionOf('default')))
  assert.ok((await countIn(saved, 'jobs')) > 1)
  client.close()
})

clusterTest('a backup whose servers restart after the instant is taken, and says so', OPTIONS, async (it) => {
  const { client, save, countIn } = await setUp(it, ['first', 'second'])
  await client.space('second').put('key', '')
  let restarted: Promise<void> | undefined
  const restart = async (): Promise<void> => {
    const resume = it.simulation.process('operator').pause()
    for (const server of it.cluster.servers) server.crash()
    for (const server of it.cluster.servers) server.start()
    await it.simulation.sleep(5_000)
    resume()
  }
  const saved = await save((text) => void (restarted ??= text.includes('pieces/') ? restart() : undefined))
  assert.deepEqual([saved.manifest.instant?.isCommon, saved.manifest.staleSpaces], [false, undefined])
  assert.equal(await countIn(saved, 'second'), 1)
  client.close()
})

clusterTest('a backup without an instant has the objects that were deleted while it ran', OPTIONS, async (it) => {
  const { client, context, save } = await setUp(it, ['first'])
  await client.buckets.create('photos')
  const photos = client.bucket('photos')
  await photos.put('old', 'content')
  let restarted: Promise<void> | undefined
  const restart = async (): Promise<void> => {
    const resume = it.simulation.process('operator').pause()
    await photos.delete('old')
    for (const server of it.cluster.servers) server.crash()
    for (const server of it.cluster.servers) server.start()
    await it.simulation.sleep(5_000)
    resume()
  }
  const saved = await save((text) => void (restarted ??= text.includes('pieces/') ? restart() : undefined))
  assert.deepEqual([saved.manifest.instant?.isCommon, await photos.head('old')], [false, undefined])
  const options = { endpoints: it.cluster.endpoints }
  const restore = await openRestore(
    { world: it.simulation.process('application').world, options, client },
    context,
    saved.name,
    () => {},
  )
  await restoreBucket(restore, restore.objects ?? assert.fail(), { start: 'photos/' })
  assert.equal(await (await photos.get('old'))?.text(), 'content')
  client.close()
})

clusterTest(
  'a torn backup is recorded, replaces no consistent one, and is not restored unasked',
  OPTIONS,
  async (it) => {
    const { client, context, save } = await setUp(it, [])
    await client.spaces.createSharded('shards')
    const shards = client.space('shards', { kind: 'sharded' })
    await shards.put('key', '1')
    const shard = (await client.spaces.list()).find(({ shard }) => shard !== undefined)?.name ?? ''
    const compact = async (): Promise<void> => {
      const resume = it.simulation.process('operator').pause()
      await client.space(shard).compact((await shards.put('key', '2')).revision)
      resume()
    }
    /** Compacts the shard after this many of its reads: of the restore marker, and of the snapshot. */
    const saveCompacted = async (reads: number): Promise<SaveReport> => {
      await client.put('key', `so that the backup stores a piece of default ${reads}`)
      let left: number | undefined
      return save((text) => {
        if (text.includes('pieces/')) left ??= reads
        else if (left !== undefined && text === 'KV/Range' && --left === 0) void compact()
      })
    }
    // Before its first page, the space can still get a later snapshot.
    const consistent = await saveCompacted(1)
    assert.deepEqual([consistent.manifest.instant?.isCommon, consistent.manifest.staleSpaces], [false, undefined])
    const torn = await saveCompacted(2)
    assert.deepEqual(
      torn.manifest.staleSpaces?.map(({ name, isTorn }) => [name, isTorn]),
      [['shards', true]],
    )
    const pruned = await prune(context, { beforeMs: context.world.clock.wallMs() + 1, owner: 'prune' })
    assert.deepEqual(pruned.kept, [consistent.name, torn.name])
    const choice = { at: undefined, needsObjects: false, warn: () => undefined }
    await assert.rejects(chooseSnapshot(context, choice), { hint: new RegExp(`--at ${consistent.name}`) })
    assert.equal((await chooseSnapshot(context, { ...choice, at: torn.name })).isPartial, true)
    assert.equal((await chooseSnapshot(context, { ...choice, space: 'default' })).isPartial, undefined)
    client.close()
  },
)
