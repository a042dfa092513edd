/** A compactor without a replica. */
import { processUptime } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { Compactor, type CompactorHost } from './compactor.ts'

type Store = Pick<ReturnType<CompactorHost['store']>, 'revision' | 'compactedRevision'> & {
  readonly addedBytes?: number
  readonly changeCount?: number
}

/** The compactor of a fake space, which leads, has no pin, and removes compacted versions at once. */
export function fakeCompactor(
  world: Pick<World, 'clock' | 'diagnostics'>,
  store: () => Store,
  host: Pick<CompactorHost, 'rules' | 'compact'> & Partial<CompactorHost>,
): Compactor {
  return new Compactor(world, {
    uptime: processUptime(world.clock),
    store: () => ({
      addedBytes: 0,
      changeCount: 0,
      supersededBytes: () => 0,
      oldVersionsRemovedTo: () => Infinity,
      ...store(),
    }),
    leads: () => true,
    pin: () => undefined,
    usedBytes: () => 0,
    liveBytes: () => 0,
    isRemovalHeld: () => false,
    countsForDisk: () => true,
    oversizedSnapshots: () => [],
    isVoter: () => true,
    scan: () => () => undefined,
    whenRemoved: (_revision, callback) => callback(),
    onShortened() {},
    onSnapshotTooLarge() {},
    onScanned() {},
    ...host,
  })
}
