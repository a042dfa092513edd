/** A restore into an available space counts every saved value and every live write once, whatever happens meanwhile. */
import assert from 'node:assert/strict'
import { codecs, type AvailableSpace, type Client } from '../../client/index.ts'
import { clusterTest, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { clientOf, isolate, untilEqual } from '../../cluster/spaces/available-replicas.testkit.ts'
import { concatBytes, EMPTY, SkeinError, utf8 } from '../../platform/base/index.ts'
import { AVAILABLE_WATCH_RESPONSE, VALUE_TYPE, type AvailableChange } from '../../protocol/wire/index.ts'
import { saveAvailableSpace } from '../backup/formats/index.ts'
import { restoreSpace } from './space.ts'
import { describeBackup } from './space-backup.ts'

const NAMES = ['S1', 'S2', 'S3']
const NOTHING = { map: EMPTY, element: EMPTY, removed: false, values: [], sum: 0n, leftMs: 0, endingSum: 0n }
const counter = (name: string, sum: bigint): AvailableChange => ({
  ...NOTHING,
  type: VALUE_TYPE.counter,
  name: utf8(name),
  sum,
})
const register = (name: string, ...texts: readonly string[]): AvailableChange => ({
  ...NOTHING,
  type: VALUE_TYPE.register,
  name: utf8(name),
  // Dated after any live write.
  values: texts.map((text) => ({ value: utf8(text), timeMs: 2 ** 47 })),
  removed: texts.length === 0,
})
/** Ends a batch of the restore. */
const FILLER = register('filler', 'x'.repeat(270_000))
const RECORDS: readonly (readonly AvailableChange[])[] = [
  [counter('early', 10n), register('deleted', 'saved'), register('gone', 'saved'), counter('changed', 1n), FILLER],
  [counter('late', 20n), register('address', 'saved'), register('conflict', 'latest', 'earlier')],
  [register('gone'), counter('changed', 2n), { ...register('brief', 'saved'), leftMs: 40_000 }],
]

const worldOf = (it: ClusterTest) => it.simulation.process('operator').world
const at = (it: ClusterTest, name: string): AvailableSpace => clientOf(it, [name]).space('carts', { kind: 'available' })

/** Writes a backup with `RECORDS`, and creates an empty space with a replica on each server. */
async function prepare(it: ClusterTest): Promise<void> {
  await it.leader()
  const client = clientOf(it)
  const info = await client.spaces.create('carts', { kind: 'available' })
  await it.until('three replicas', () => it.count('copy-serves') === 3)
  await untilEqual(it, async (space) => space.counter('early').get(), NAMES)
  const save = async function* (): AsyncGenerator<Uint8Array> {
    for (const changes of RECORDS)
      yield await Promise.resolve(AVAILABLE_WATCH_RESPONSE.encode({ changes, token: EMPTY, reset: false }))
  }
  const source = {
    spaces: client.spaces,
    users: client.users,
    space: () => ({ backup: { save } }),
  } as unknown as Client
  const parts: Uint8Array[] = []
  for await (const part of saveAvailableSpace(worldOf(it), source, info)) parts.push(part)
  await new Promise((done) => worldOf(it).disk.replace('backup', [concatBytes(parts)], done))
}

class Interrupted extends Error {}

/** Restores through one server, whose replica is reached even if it is cut off. `onBatch` runs after each batch. */
async function restore(it: ClusterTest, server: string, onBatch?: (batch: number) => Promise<void>): Promise<void> {
  const space = at(it, server)
  let batches = 0
  const confirm: AvailableSpace['backup']['confirm'] = async (dot) => {
    await space.backup.confirm(dot)
    await onBatch?.(++batches)
  }
  const client = {
    spaces: clientOf(it, ['S2']).spaces,
    users: clientOf(it, ['S2']).users,
    space: () => ({ ...space, backup: { ...space.backup, confirm } }),
  } as unknown as Client
  const world = worldOf(it)
  const output = { json: false, print() {}, object() {}, progress() {} }
  const file = await describeBackup(world, 'backup')
  const source = { name: 'carts', file: 'backup' }
  const options = {
    copies: undefined,
    settings: [],
    commandLine: String,
    connectAs: () => assert.fail('it needs no other user'),
    bumpRevision: 0,
  }
  const kept = await restoreSpace({ world, client, addresses: [], output, source, file, ...options })
  if (kept !== undefined) throw new SkeinError(kept.reason)
}

const interrupt = async (): Promise<void> => Promise.reject(new Interrupted())

async function stateOf(space: AvailableSpace): Promise<Record<string, unknown>> {
  const state: Record<string, unknown> = {}
  for (const name of ['early', 'late', 'changed']) state[name] = await space.counter(name).get()
  for (const name of ['deleted', 'gone', 'address', 'conflict', 'brief', 'skein/restoring'])
    state[name] = await space.register(name, codecs.text).all()
  return state
}

const SAVED = {
  early: 10,
  late: 20,
  changed: 2,
  deleted: ['saved'],
  gone: [],
  address: ['saved'],
  conflict: ['latest', 'earlier'],
  brief: ['saved'],
  'skein/restoring': [],
}

clusterTest(
  'a restore keeps the writes that clients make meanwhile, and the last record of each value',
  {},
  async (it) => {
    await prepare(it)
    const live = at(it, 'S3')
    await restore(it, 'S1', async (batch) => {
      if (batch > 1) return
      for (const name of ['early', 'late', 'changed']) await live.counter(name).add(100)
      await live.register('address').put('live')
    })
    const expected = { ...SAVED, early: 110, late: 120, changed: 102, address: ['live', 'saved'] }
    assert.deepEqual(await untilEqual(it, stateOf, NAMES), expected)
    await it.simulation.sleep(42_000)
    assert.equal(await live.register('brief').get(), undefined)
  },
)

clusterTest(
  'a restore that is repeated through a replica that has missed it counts each value once',
  {},
  async (it) => {
    await prepare(it)
    const heal = isolate(it, 'S1')
    await it.simulation.sleep(5_000)
    await assert.rejects(restore(it, 'S1', interrupt), Interrupted)
    await at(it, 'S1').counter('early').add(1)
    await at(it, 'S1').register('deleted').delete()
    await restore(it, 'S2')
    await at(it, 'S2').counter('early').add(2)
    await restore(it, 'S1')
    heal()
    assert.deepEqual(await untilEqual(it, stateOf, NAMES), { ...SAVED, early: 13, deleted: [] })
  },
)

clusterTest('a space is not called in use while a replica that may have its restore is cut off', {}, async (it) => {
  await prepare(it)
  const heal = isolate(it, 'S1')
  await it.simulation.sleep(5_000)
  await assert.rejects(restore(it, 'S1', interrupt), Interrupted)
  await at(it, 'S2').counter('early').add(2)
  await assert.rejects(restore(it, 'S2'), { code: 'stale', message: /S1/ })
  heal()
  await untilEqual(it, stateOf, NAMES)
  await restore(it, 'S2')
  assert.deepEqual(await untilEqual(it, stateOf, NAMES), { ...SAVED, early: 12 })
})

clusterTest('a restore survives lost connections, and can be made again once the space is emptied', {}, async (it) => {
  await prepare(it)
  await restore(it, 'S1', async () => Promise.resolve(it.simulation.resetConnections('operator', 'S1')))
  assert.deepEqual(await untilEqual(it, stateOf, NAMES), SAVED)
  await assert.rejects(restore(it, 'S2'), { code: 'already-exists' })
  const space = at(it, 'S3')
  for (const name of Object.keys(SAVED).concat('filler')) {
    await space.counter(name).delete({ force: true })
    await space.register(name).delete()
  }
  await restore(it, 'S2')
  assert.deepEqual(await untilEqual(it, stateOf, NAMES), SAVED)
})

clusterTest(
  'a restore stops at the quota, and the space stays marked',
  { server: { quotaBytes: 200_000 } },
  async (it) => {
    await prepare(it)
    await assert.rejects(restore(it, 'S1'), { code: 'quota-exceeded' })
    assert.notEqual(await at(it, 'S1').register('skein/restoring').get(), undefined)
  },
)
