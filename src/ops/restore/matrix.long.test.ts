/** Every format of backup, into every kind of target: plan and result agree. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client } from '../../client/index.ts'
import { clusterTest, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { backUp, BackupDirectory, createSimCluster, openRestore, type CommandMachine } from '../../lab/index.ts'
import { askS3 } from '../../objects/placement-groups/sim-s3.testkit.ts'
import { MAX_SUPPORTED_LEVEL, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Restore, RestorePlan } from './index.ts'
import type { WholeClusterRestore } from './whole-cluster.ts'
import { previewAllSpaces, previewObjects, previewOneSpace, restoreAllSpaces } from './index.ts'
import { inspectCluster, previewWholeCluster, restoreBucket, restoreOneSpace, restoreWholeCluster } from './index.ts'

const FORMATS = ['strong', 'available', 'sharded'] as const
type Format = (typeof FORMATS)[number]
const TARGETS = ['missing', 'empty', 'emptied', 'filled', 'other-kind', 'interrupted', 'other-backup'] as const
type Target = (typeof TARGETS)[number]

const KEY = 'ann/name'
const NON_ASCII = '-größe'

const create = async ({ spaces }: Client, name: string, format: Format): Promise<unknown> =>
  format === 'sharded' ? spaces.createSharded(name) : spaces.create(name, { kind: format })

function valueIn(client: Client, name: string, format: Format) {
  if (format === 'available') return client.space(name, { kind: format }).register(KEY)
  const space =
    format === 'strong' ? client.space(name).with({ codec: codecs.text }) : client.space(name, { kind: 'sharded' })
  return {
    get: async () => (await space.get(KEY))?.value,
    put: async (value: string) => space.put(KEY, value),
    delete: async () => space.delete(KEY),
  }
}

type Bench = {
  readonly client: Client
  /** Two snapshots. Their spaces are named after their formats, and hold `old` or `new`. */
  readonly old: Restore
  readonly new: Restore
}

async function prepare(it: ClusterTest): Promise<Bench> {
  const process = it.simulation.process('operator')
  const { world } = process
  const machineOf = ({ endpoints }: { readonly endpoints: readonly string[] }): CommandMachine => ({
    world,
    options: { endpoints },
    client: connectClient(world, { endpoints }),
  })
  await it.leader()
  const origin = createSimCluster(it.simulation, 1, {}, [], 2)
  await it.until('the origin is ready', () => origin.leader()?.running?.status().level === MAX_SUPPORTED_LEVEL)
  const [source, destination] = [machineOf(origin), machineOf(it.cluster)]
  for (const format of FORMATS) await create(source.client, format, format)
  await source.client.buckets.create('photos')
  const key = await source.client.accessKeys.create()
  const context = new BackupDirectory().open('operator', source)
  const snapshot = async (value: string): Promise<Restore> => {
    for (const format of FORMATS) await valueIn(source.client, format, format).put(value)
    const path = `/photos/${value}${encodeURIComponent(NON_ASCII)}`
    await askS3(process, origin.endpoints[0] ?? '', key, { method: 'PUT', path, body: utf8(value) })
    return openRestore(destination, context, (await backUp(source, context)).name)
  }
  const bench = { client: destination.client, old: await snapshot('old'), new: await snapshot('new') }
  origin.leader()?.crash()
  return bench
}

/** Makes the saved space of one format serve for any name. */
const from = (restore: Restore, format: Format): Restore => ({
  ...restore,
  saved: { ...restore.saved, withFile: (_name, use) => restore.saved.withFile(format, use) },
})

class Interrupted extends Error {}

/** Stops a restore that has begun, before it completes. */
async function interrupt(restore: Restore, name: string): Promise<void> {
  const { client } = restore
  const space = ((...given: Parameters<Client['space']>) => {
    const real = client.space(...given)
    if (!('backup' in real)) return real
    // The values of an available space are sent at its end, and its marker is removed after their confirmation.
    return { ...real, backup: { ...(real.backup as object), confirm: async () => Promise.reject(new Interrupted()) } }
  }) as Client['space']
  const isMerged = name.startsWith('available')
  const onProgress: Restore['onProgress'] = (action) => {
    if (action === 'restoring' && !isMerged) throw new Interrupted()
  }
  await assert.rejects(restoreOneSpace({ ...restore, client: { ...client, space }, onProgress }, name), Interrupted)
}

async function arrange(bench: Bench, name: string, format: Format, target: Target): Promise<void> {
  const { client } = bench
  if (target === 'missing') return
  if (target === 'interrupted') return interrupt(from(bench.new, format), name)
  if (target === 'other-backup') return interrupt(from(bench.old, format), name)
  if (target === 'other-kind') return void (await create(client, name, format === 'strong' ? 'available' : 'strong'))
  await create(client, name, format)
  if (target !== 'empty') await valueIn(client, name, format).put('own')
  if (target === 'emptied') await valueIn(client, name, format).delete()
}

function expectedOf(format: Format, target: Target): string {
  if (target === 'filled') return 'in-use: already-exists'
  if (target === 'other-kind') return 'refused: space-kind'
  if (target === 'other-backup') return 'refused: already-exists'
  const keepsRevisions = target !== 'emptied'
  const path = { strong: keepsRevisions ? 'revisions' : 'values', available: 'merge', sharded: 'values' }[format]
  return `${path}${target === 'missing' ? ', creates' : ''}${target === 'interrupted' ? ', resumes' : ''}`
}

function summaryOf({ spaces: [space] }: RestorePlan): string {
  const { plan } = space ?? assert.fail('there is no plan')
  if ('reason' in plan) return `${plan.type}: ${plan.reason.code}`
  return `${plan.type}${plan.creates ? ', creates' : ''}${plan.resumes ? ', resumes' : ''}`
}

const codeOf = async (work: Promise<unknown>): Promise<string | undefined> =>
  work.then(
    () => undefined,
    (error: unknown) => (error instanceof SkeinError ? error.code : Promise.reject(error)),
  )

const namesIn = async ({ spaces }: Client): Promise<readonly string[]> =>
  (await spaces.drain()).spaces.map(({ name }) => name)

async function checkCell(bench: Bench, format: Format, target: Target): Promise<void> {
  const { client } = bench
  const name = `${format}-${target}`
  const restore = from(bench.new, format)
  await arrange(bench, name, format, target)
  const state = async (): Promise<unknown> => [
    await namesIn(client),
    await valueIn(client, name, format)
      .get()
      .catch((error: unknown) => (error as SkeinError).code),
  ]
  const before = await state()
  const plan = await previewOneSpace(restore, name)
  assert.equal(summaryOf(plan), expectedOf(format, target), name)
  assert.deepEqual(await state(), before, `the dry run of ${name}`)
  assert.equal(await codeOf(restoreOneSpace(restore, name)), plan.refusal?.code, name)
  if (plan.refusal !== undefined) assert.deepEqual(await state(), before, `the refusal of ${name}`)
  else assert.equal(await valueIn(client, name, format).get(), 'new', name)
  if (summaryOf(plan).startsWith('revisions')) assert.equal((await client.space(name).get(KEY))?.version, 2, name)
  await client.spaces.delete(name)
}

async function checkObjects({ old, new: newer }: Bench): Promise<void> {
  const options = { start: 'photos/' }
  for (const [restore, files, kept] of [
    [old, 1, []],
    [newer, 1, [`photos/old${NON_ASCII}`]],
  ] as const) {
    const objects = restore.objects ?? assert.fail('the snapshot has no objects')
    const plan = await previewObjects(restore, objects, options)
    const { report } = await restoreBucket(restore, objects, options)
    for (const counted of [plan, report]) assert.deepEqual([counted.files, counted.kept], [files, kept])
  }
}

const ALL = { names: FORMATS, replaces: false }

/** One space in the way refuses all of them, although it is the last. */
async function checkAllSpaces({ client, new: restore }: Bench): Promise<void> {
  await create(client, 'sharded', 'strong')
  const before = await namesIn(client)
  assert.equal((await previewAllSpaces(restore, ALL)).refusal?.code, 'space-kind')
  await assert.rejects(restoreAllSpaces(restore, ALL), { code: 'space-kind' })
  assert.deepEqual(await namesIn(client), before)
}

const ONE_SERVER = { servers: 1 }

clusterTest('a restore follows its plan', ONE_SERVER, async (it) => {
  const bench = await prepare(it)
  for (const format of FORMATS) for (const target of TARGETS) await checkCell(bench, format, target)
  await checkObjects(bench)
  await checkAllSpaces(bench)
})

const wholeOf = async (restore: Restore): Promise<WholeClusterRestore> => ({
  ...restore,
  status: await inspectCluster(restore),
  snapshot: 'new',
  hasCredentials: false,
  onStep() {},
  onObjects() {},
})

clusterTest(
  'a resumed cluster restore reports each space that only an application has filled',
  ONE_SERVER,
  async (it) => {
    const { client, new: restore } = await prepare(it)
    for (const format of FORMATS.toSorted()) {
      const onStep: WholeClusterRestore['onStep'] = (_step, _steps, what) => {
        if (what === `space ${format}`) throw new Interrupted()
      }
      await assert.rejects(restoreWholeCluster({ ...(await wholeOf(restore)), onStep }), Interrupted)
      await create(client, format, format)
      if (format === 'sharded') await client.space(format, { kind: 'sharded' }).put('bob/name', 'own')
      else await valueIn(client, format, format).put('own')
      const plan = (await previewWholeCluster(await wholeOf(restore))).spaces[0]?.plan
      assert.equal(plan?.type === 'in-use' && plan.wasRestored === false, true, format)
    }
    const failed = await restoreWholeCluster(await wholeOf(restore))
    assert.deepEqual(failed, ['space available', 'space sharded', 'space strong'])
  },
)

clusterTest('a resumed cluster restore recognises the spaces that it has filled itself', ONE_SERVER, async (it) => {
  const { client, new: restore } = await prepare(it)
  for (const [at, format] of FORMATS.toSorted().entries()) {
    const send: Client['maintenance']['restore'] = async (entry) =>
      entry.type === 'step' && entry.step === at + 1
        ? Promise.reject(new Interrupted())
        : client.maintenance.restore(entry)
    const killed = { ...client, maintenance: { ...client.maintenance, restore: send } }
    await assert.rejects(restoreWholeCluster({ ...(await wholeOf(restore)), client: killed }), Interrupted)
    await valueIn(client, format, format).put('later')
    assert.equal((await previewWholeCluster(await wholeOf(restore))).lacksSpaces, false, format)
  }
  assert.deepEqual(await restoreWholeCluster(await wholeOf(restore)), [])
})

clusterTest('dry runs between the calls of a running restore do not disturb it', ONE_SERVER, async (it) => {
  const { client, old, new: restore } = await prepare(it)
  const calls: string[] = []
  const watched = (space: Client): Client => {
    const send: Client['maintenance']['restore'] = async (entry) => {
      if (entry.type === 'records' || entry.type === 'finish') {
        calls.push(entry.type)
        assert.equal((await previewWholeCluster(await wholeOf(restore))).refusal, undefined)
        if (space !== client) assert.equal((await previewOneSpace(old, 'strong')).refusal?.code, 'already-exists')
      }
      return space.maintenance.restore(entry)
    }
    return { ...space, maintenance: { ...space.maintenance, restore: send } }
  }
  const space = ((...given: Parameters<Client['space']>) =>
    given[0] === 'strong' ? watched(client.space('strong')) : client.space(...given)) as Client['space']
  assert.deepEqual(
    await restoreWholeCluster({ ...(await wholeOf(restore)), client: { ...watched(client), space } }),
    [],
  )
  assert.deepEqual(calls.slice(-3), ['finish', 'records', 'finish'])
  assert.equal((await client.space('strong').get(KEY))?.version, 2)
})

const FAST_LOGINS = { servers: 1, server: { bcryptCost: 4 } }

clusterTest('only root restores an available or a sharded space, even one that exists', FAST_LOGINS, async (it) => {
  const { client, new: restore } = await prepare(it)
  const formats = ['available', 'sharded'] as const
  const logIn = (username: string): Client =>
    connectClient(restore.world, { endpoints: restore.addresses, auth: { username, password: 'secret' } })
  for (const user of ['root', 'ann']) await client.users.add(user, 'secret')
  await client.users.grant('root', 'root')
  for (const format of formats) {
    await create(client, format, format)
    await client.spaces.allow(format, 'ann', 'readwrite')
  }
  await client.users.enable()
  const ann = logIn('ann')
  for (const format of formats) {
    await assert.rejects(previewOneSpace({ ...restore, client: ann }, format), { code: 'permission-denied' })
    await assert.rejects(restoreOneSpace({ ...restore, client: ann }, format), { code: 'permission-denied' })
    assert.equal(await valueIn(ann, format, format).get(), undefined)
  }
  await logIn('root').users.disable()
})
