/**
 * Raises the replication factor of object metadata from three to five once the cluster has five servers, unless the
 * operator has set it. The raise is an ordinary resize, which all versions with objects understand, so it needs no
 * feature level. For the same reason the operator's choice is a key in the metadata, not a field in the catalogue.
 */
import { DEFAULT_REPLICAS, EMPTY, err, METADATA_REPLICAS, ok } from '../platform/base/index.ts'
import { putOp, range, REPLICAS_PINNED_KEY, type MetadataStore } from '../objects/metadata/index.ts'
import { failureOf } from '../objects/s3/index.ts'
import type { Server, Spaces } from '../cluster/spaces/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../platform/tasks/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceRecord } from '../protocol/wire/index.ts'
import type { World } from '../platform/world/index.ts'

const CHECK_EVERY_MS = 5_000
const TIMEOUT_MS = 10_000

export type MetadataReplicas = {
  /** Wraps `Spaces.resize` to record that the operator chose the object metadata's replication factor. */
  readonly resize: Spaces['resize']
  readonly end: () => void
}

/**
 * Starts the task that raises the object metadata's replication factor. `leads` tells whether this server leads that
 * Raft group.
 */
export function manageMetadataReplicas(
  { clock }: Pick<World, 'clock'>,
  { spaces, tasks }: Pick<Server, 'spaces' | 'tasks'>,
  store: MetadataStore,
  isLeader: () => boolean,
): MetadataReplicas {
  const step = (ended: StepDone): void => {
    const record = spaces.recordOf(OBJECT_METADATA_SPACE)
    if (record?.wanted !== DEFAULT_REPLICAS || !isLeader() || wasResizedInPlace(record)) return ended()
    const usable = spaces.servers().filter(({ awayMs, isDrained, isFull }) => awayMs === 0 && !isDrained && !isFull)
    if (Math.min(usable.length, spaces.minServers()) < METADATA_REPLICAS) return ended()
    const untilMs = clock.monotonicMs() + TIMEOUT_MS
    return store.read([range(REPLICAS_PINNED_KEY)], untilMs, (responses) => {
      if (!responses.ok) return ended(responses)
      if (responses.value[0]?.kvs.length === 1) return ended(ok(), UNTIL_WOKEN)
      // The catalogue record was read before `REPLICAS_PINNED_KEY`, so if the operator has resized the space since,
      // this resize fails on its stale version.
      return spaces.resizeFrom(record, METADATA_REPLICAS, untilMs, (raised) => ended(raised))
    })
  }
  const { end } = tasks.begin({ name: 'raise-metadata-replicas', everyMs: CHECK_EVERY_MS, step })
  return {
    end,
    resize(request, session, deadlineMs, done) {
      const resize = (): void => spaces.resize(request, session, deadlineMs, done)
      // Only a resize to the default replication factor must be recorded as the operator's choice: any other value
      // already shows that.
      if (request.name !== OBJECT_METADATA_SPACE || request.copies !== DEFAULT_REPLICAS) return resize()
      const untilMs = Math.min(deadlineMs, clock.monotonicMs() + TIMEOUT_MS)
      const pin = { compare: [], success: [putOp(REPLICAS_PINNED_KEY, EMPTY)], failure: [] }
      return store.exists(untilMs, (exists) => {
        if (!exists.ok) return done(err(failureOf(exists.error)))
        // The resize reports that the space is missing.
        if (!exists.value) return resize()
        return store.commit(pin, { untilMs, frees: true }, (pinned) =>
          pinned.ok ? resize() : done(err(failureOf(pinned.error))),
        )
      })
    },
  }
}

/**
 * Detects an operator's resize from before 0.5.0, which recorded none: only that changes a space's catalogue record yet
 * leaves exactly its first three replicas.
 */
function wasResizedInPlace({ version, copies, founders }: SpaceRecord): boolean {
  const isFounder = ({ id, state }: SpaceRecord['copies'][number]): boolean =>
    state === 'stays' && founders.includes(id)
  return version > 1 && copies.length === DEFAULT_REPLICAS && copies.every(isFounder)
}
