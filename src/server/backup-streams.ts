/** The root-only streaming RPCs for backing up and restoring objects. */
import { guardedStream, toStatus } from '../api/etcd/index.ts'
import { overrideStream, type StreamHandler } from '../api/listener/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import {
  OBJECT_METADATA_SPACE,
  FORMAT_METADATA,
  OBJECT_BACKUP_PATHS,
  PACKS_METADATA,
  SERIALIZABLE_METADATA,
  SPACE_METADATA,
} from '../protocol/wire/index.ts'
import { failure, type Failure } from '../platform/base/index.ts'
import type { World } from '../platform/world/index.ts'
import type { SpaceServices } from './space-lookup.ts'

const SNAPSHOT_PATH = '/etcdserverpb.Maintenance/Snapshot'
const NO_OBJECTS = failure('not-found', 'this server knows of no object metadata')
/** Such a command would save the pointers of packed objects without their packs, and report success. */
const KNOWS_NO_PACKS = failure('invalid-request', 'this backup command is too old to save packed objects: upgrade it')

/**
 * Builds the object backup RPCs. Only servers may access the object metadata space, so its snapshot is requested with a
 * server token.
 */
export function backupStreams(
  world: World,
  { requests, spaces }: Server,
  routes: Pick<SpaceServices, 'streaming'>,
  handlers: ReadonlyMap<string, StreamHandler>,
): ReadonlyMap<string, StreamHandler> {
  const refusalOf = (metadata: ReadonlyMap<string, unknown>): Failure | undefined => {
    if (!metadata.has(PACKS_METADATA)) return KNOWS_NO_PACKS
    // The route would ask a quorum whether the space is new.
    const isMissing = metadata.has(SERIALIZABLE_METADATA) && spaces.locate(OBJECT_METADATA_SPACE).type === 'unknown'
    return isMissing ? NO_OBJECTS : undefined
  }
  const snapshot: StreamHandler = (call) => {
    const refusal = refusalOf(call.metadata)
    if (refusal !== undefined) {
      world.endOfTurn(() => call.finish(toStatus(refusal)))
      return { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }
    }
    const metadata = new Map([
      [SPACE_METADATA, OBJECT_METADATA_SPACE],
      [FORMAT_METADATA, 'skein'],
      ['token', spaces.serverToken()],
    ])
    const handler = routes.streaming.get(SNAPSHOT_PATH) as StreamHandler
    return handler(overrideStream(call, metadata))
  }
  return new Map(
    Array.from([...handlers, [OBJECT_BACKUP_PATHS.snapshot, snapshot] as const], ([path, handler]) => [
      path,
      guardedStream(path, { world, requests }, handler),
    ]),
  )
}
