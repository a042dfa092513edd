/** Restores a member's archive onto a new machine, and lets a server without peers replay it, as a rescue does. */
import {
  HOME_GROUP,
  readIdentity,
  saveIdentity,
  type Identity,
  type RunningServer,
} from '../../../cluster/member/index.ts'
import { listChunks, restoreCopy, resultOf, survey, TargetFiles } from '../../../ops/archive/index.ts'
import { invariant, spaceId, type GroupId } from '../../../platform/base/index.ts'
import { createPrivateNetwork } from '../../../platform/world/index.ts'
import type { ArchivedLog } from '../../../protocol/wire/index.ts'
import { readVector } from '../../../replication/crdt/index.ts'
import { restoredInterval, type ReplicaObserver } from '../../../replication/replica/index.ts'
import { startServer } from '../../../server/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import type { SimServer } from '../../cluster.ts'
import { createAppliedStates, type AppliedStates } from '../../invariants/applied-states.ts'
import type { Stage } from '../../run-case.ts'
import { SIM_CLUSTER_KEY } from '../../sim-server.ts'
import { allObservers } from '../../sim/run-observer.ts'
import { SimBucket } from '../archive/bucket.ts'

export const DATA = 'data'
const REPLAY_MS = 3_000

/** `image`: where the replay starts, among the images since the last break. */
export type CopyRequest = { readonly machine: string; readonly image: 'oldest' | 'newest' }

export type ArchiveCopy = {
  readonly cut: readonly ArchivedLog[]
  readonly states: AppliedStates
  /** The last index that each Raft group has applied. */
  readonly applied: ReadonlyMap<GroupId, number>
  readonly chunks: readonly string[]
  /** The version vectors of the available spaces, by name. */
  readonly vectors: ReadonlyMap<string, ReadonlyMap<bigint, number>>
}

/** Restores the archive as it is at the call. Resolves with undefined if its newest cut has no image yet. */
export async function restoreMember(
  { simulation, cluster }: Pick<Stage, 'simulation' | 'cluster'>,
  { name, address, member }: SimServer,
  { machine, image }: CopyRequest,
): Promise<ArchiveCopy | undefined> {
  const bucket = new SimBucket(simulation)
  for (const [path, bytes] of cluster.bucket.files) bucket.files.set(path, bytes)
  const process = simulation.process(machine)
  const { world } = process
  const { mark, members } = await survey(new TargetFiles(world, bucket.open(world, machine, false)))
  const own = members.find(({ archive }) => archive.name.startsWith(`${member?.id?.toString(16)}-`))
  if (mark.type !== 'used' || own?.head === undefined) return undefined
  const { logs, lastBreak } = own.head.state
  const [oldest, ...newer] = own.images.filter(({ number }) => number >= lastBreak)
  if (oldest === undefined) return undefined
  if (image === 'oldest' && newer.length > 0)
    for (const later of await own.archive.list('images', oldest.number + 1))
      bucket.files.delete(own.archive.pathOf('images', later.name))

  const { engine } = cluster
  await restoreCopy({ archive: own.archive, store: mark.store, dataDirectory: DATA, engine, keepsRevisions: true })
  const chunks = await listChunks(world, DATA)
  const identity = await resultOf<Identity | undefined>((done) => readIdentity(world, DATA, done))
  invariant(identity !== undefined, 'restore-has-identity')
  await resultOf<void>((done) => saveIdentity(world, DATA, { ...identity, removed: false, lostDisk: false }, done))

  const [states, applied] = [createAppliedStates(), new Map<GroupId, number>()]
  let reader: EngineReader | undefined
  const witnessOf = (group: GroupId): ReplicaObserver =>
    allObservers([
      states.observer(group),
      {
        started: (_self, start) => void applied.set(group, start.applied),
        recovered: (_index, stored) => void (reader = stored),
        ready() {},
        persisted() {},
        applied: (index) => void applied.set(group, index),
      },
    ])
  states.record()
  const alone = { ...world, network: createPrivateNetwork((callback) => world.endOfTurn(callback)) }
  const options = { name, dataDirectory: DATA, listen: address, join: [address], clusterKey: SIM_CLUSTER_KEY, engine }
  // A data server may have no Raft group at all.
  const metadataWitness = (_index: number, _records: EngineReader, stored: EngineReader): void => void (reader = stored)
  const observed = { ...options, insecure: true, witness: witnessOf(HOME_GROUP), witnessOf, metadataWitness }
  await resultOf<RunningServer>((done) => world.endOfTurn(() => startServer(alone, observed, () => undefined, done)))
  await simulation.sleep(REPLAY_MS)
  const vectors = new Map<string, ReadonlyMap<bigint, number>>()
  for (const { kind, name: space, number } of cluster.catalogue())
    if (kind === 'available' && reader !== undefined)
      vectors.set(space, readVector(reader, { interval: restoredInterval(spaceId(number)) }))
  process.crash()
  return { cut: logs, states, applied, chunks, vectors }
}
