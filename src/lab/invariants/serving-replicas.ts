/**
 * Tracks which replica of a space serves requests on each server: one that is open and, in that server's catalogue,
 * neither joining nor leaving. Otherwise the server forwards requests, and the serving replica is unknown.
 */
import { memberId, spaceId, type MemberId } from '../../platform/base/index.ts'
import { readVector } from '../../replication/crdt/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { openCatalogue, restoredInterval, type ReplicaObserver } from '../../replication/replica/index.ts'
import type { World } from '../../platform/world/index.ts'

const HOME = spaceId(1)

export interface ServingReplicas {
  /** Returns a home group observer for one incarnation of a server. On a data server, call `fed` with its metadata. */
  observer(name: string): ReplicaObserver & { fed(metadata: EngineReader, engine: EngineReader): void }
  /** Wraps a server's World to track which replicas it serves. */
  listen(name: string, world: World): World
  /** Id of the replica that serves the space on this server; undefined if none or unknown. */
  replicaAt(name: string, space: string): MemberId | undefined
  /** Version vector of the server's replica of an available space, as of its latest incarnation. */
  versionVectorAt(name: string, space: string): ReadonlyMap<bigint, number> | undefined
}

/** `self` is known only on a home server, and `metadata` only on one that started as a data server. */
type Incarnation = { self?: MemberId; engine?: EngineReader; metadata?: EngineReader; readonly serving: Set<MemberId> }

export function createServingReplicas(): ServingReplicas {
  const incarnations = new Map<string, Incarnation>()
  return {
    observer(name) {
      const own: Incarnation = { serving: new Set() }
      return {
        started(self) {
          own.self = self
          incarnations.set(name, own)
        },
        ready() {},
        persisted() {},
        applied: (_index, engine) => void (own.engine = engine),
        fed(metadata, engine) {
          own.engine = engine
          own.metadata = metadata
          incarnations.set(name, own)
        },
      }
    },
    listen: (name, world) => ({
      ...world,
      diagnostics: {
        enabled: (level) => world.diagnostics.enabled(level),
        log(level, event, fields) {
          if (event === 'copy-serves') incarnations.get(name)?.serving.add(memberId(BigInt(fields?.['copy'] ?? 0)))
          if (event === 'copy-leaves') incarnations.get(name)?.serving.delete(memberId(BigInt(fields?.['copy'] ?? 0)))
          world.diagnostics.log(level, event, fields)
        },
      },
    }),
    replicaAt(name, space) {
      const { self, engine, metadata = engine, serving } = incarnations.get(name) ?? {}
      if (metadata === undefined) return undefined
      const record = openCatalogue(metadata, HOME).spaces.find((one) => one.name === space)
      const replica = record?.copies.findLast(({ id, server }) => server === self || serving?.has(id) === true)
      return replica?.state === 'stays' && serving?.has(replica.id) === true ? replica.id : undefined
    },
    versionVectorAt(name, space) {
      const { engine, metadata = engine } = incarnations.get(name) ?? {}
      const record = metadata && openCatalogue(metadata, HOME).spaces.find((one) => one.name === space)
      if (engine === undefined || record === undefined) return undefined
      return readVector(engine, { interval: restoredInterval(spaceId(record.number)) })
    },
  }
}
