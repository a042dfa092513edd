/** Assembles the packing of small objects on one server, and the quota that decides when it starts. */
import { quotaOf, quotaOptionOf, type ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import type { MetadataStore } from '../objects/metadata/index.ts'
import type { BlobStorage } from '../objects/placement-groups/index.ts'
import { createPacking, type ObjectQuota, type Packing } from '../objects/s3/index.ts'
import type { World } from '../platform/world/index.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'
import { createObjectQuota } from './object-quota.ts'

const SWEEP_MS = 86_400_000
/** A page of inline content has up to 16 MiB. */
const PAGE_RECORDS = 256

type PackingParts = {
  readonly store: MetadataStore
  readonly leads: () => boolean
  /** The blob storage runs the packing's watch, and so is created later. */
  readonly blobs: () => Pick<BlobStorage, 'packBlobs' | 'follow' | 'rewriteRoom'>
}

export function createObjectPacking(
  world: World,
  options: ServerOptions,
  { spaces, tasks, clock, objectUptime }: Server,
  { store, leads, blobs }: PackingParts,
): { readonly packing: Packing; readonly quota: ObjectQuota } {
  const tuning = options.tuning?.files
  const quota = createObjectQuota(world.clock, {
    quotaBytes: quotaOf(quotaOptionOf(options, OBJECT_METADATA_SPACE)),
    tuning,
    readings: () => spaces.sizeReadings(OBJECT_METADATA_SPACE),
    packing: () => packing.state(),
  })
  const packing: Packing = createPacking(() => ({
    clock,
    diagnostics: world.diagnostics,
    tasks,
    uptime: objectUptime,
    store,
    blobs: blobs().packBlobs,
    follow: blobs().follow,
    room: blobs().rewriteRoom,
    leads,
    isDue: () => quota.wantsPacks(0),
    isSendingSnapshot: () => spaces.isSendingSnapshot(OBJECT_METADATA_SPACE),
    packBytes: quota.packBytes,
    maxBacklogBytes: quota.maxBacklogBytes,
    pageRecords: tuning?.pageRecords ?? PAGE_RECORDS,
    sweepMs: tuning?.sweepMs ?? SWEEP_MS,
  }))
  return { packing, quota }
}
