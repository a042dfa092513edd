/**
 * The S3-compatible API. Start with `objects-service.ts`.
 *
 * Guarantees: (1) a request has no effect before its signature is verified; (2) a body is decoded from `aws-chunked`
 * and verified against every digest sent with it; (3) reads and listings see every acknowledged write, and conditional
 * writes are atomic; (4) unsupported features are rejected by name. Never: knows which servers store the blobs. Source:
 * AWS, "Amazon S3 API Reference".
 */
import type { Result } from '../../platform/base/index.ts'
import type { Blobs } from '../../storage/blobs/index.ts'
import type { ObjectService, StreamHandler, UnaryHandler } from '../../api/listener/index.ts'
import { FILES_PATHS, OBJECT_BACKUP_PATHS } from '../../protocol/wire/index.ts'
import type { Task } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { S3Users } from './access.ts'
import type { CheckObjectsContext } from './checking.ts'
import { checkHandler } from './checking.ts'
import { browseHandlers } from './looking.ts'
import { adminHandlers } from './handlers.ts'
import { createObjectService } from './objects-service.ts'
import { digestsOf } from './digests.ts'
import type { LifecycleContext } from './rules/ending.ts'
import { runLifecycle } from './rules/ending.ts'
import { DAY_MS } from './rules/keys.ts'
import type { RuleCache } from './rules/known-rules.ts'
import type { OperationContext } from './service-types.ts'
import { createVersionedBuckets } from './versions/kept-buckets.ts'
import { createObjectLocks } from './versions/lines.ts'
import { versioningHandlers } from './versions/people.ts'
import { featureLevelError } from './versions/settings.ts'
import type { RequestCounts } from './request-figures.ts'
import type { BackupRpcContext } from './saving/context.ts'
import { backupHandlers } from './saving/handlers.ts'
import { restoreBlobHandler } from './saving/new-blob.ts'
import type { Store } from './store.ts'

export { ownerOf } from './access-keys.ts'
export { readLastBackup } from './saving/last-backup.ts'
export { RULES } from './rules/keys.ts'
export { createRuleCache } from './rules/known-rules.ts'
export { expireUploads } from './uploads/ending.ts'
export type { S3Users } from './access.ts'
export { readListPage, type ListPage } from './list-page.ts'
export { createRequestCounts, type RequestCounts, type RequestMetrics } from './request-figures.ts'
export { percentDecoded, percentEncoded } from './percent.ts'
export { digestsOf } from './digests.ts'
export { isoDate, parseHttpDate } from './times.ts'
export { signedFields, type Signer } from './signing.ts'
export { readXml } from './xml.ts'

export type S3Context = {
  readonly world: World
  readonly store: Store
  readonly blobs: Blobs
  /** Objects up to this size are stored inline in the object metadata space. */
  readonly inlineBytes?: number
  readonly secretOf: (accessKey: string) => string
  readonly counts: RequestCounts
  /** Called when an upload fails with a server error rather than a client error. */
  readonly onRefusedUpload: (code: string) => void
  /** Creates the object metadata space if it does not exist. */
  readonly prepare: (deadlineMs: number, done: (result: Result<void>) => void) => void
  readonly users: S3Users
  /** Succeeds once the cluster feature level supports object versioning. */
  readonly needVersions: (untilMs: number, done: (known: Result<void>) => void) => void
  /** The length of a day for lifecycle rules. Tests shorten it. */
  readonly dayMs?: number
  readonly rules: RuleCache
  /** Returns the cluster's host names, for virtual-hosted-style requests. */
  readonly hosts: () => readonly string[]
  readonly hasTls: boolean
} & Pick<OperationContext, 'pageRecords'> &
  Pick<BackupRpcContext, 'lacksHolds'> &
  Pick<CheckObjectsContext, 'inspect' | 'nameCopies' | 'missingNameCopies' | 'refresh'>

export type S3Api = {
  /** Starts the task that applies lifecycle rules while this server leads the object metadata space. */
  readonly applyRules: (by: Pick<LifecycleContext, 'tasks' | 'leads'>) => Task
  readonly objects: ObjectService
  /** The unary RPCs of `skein.v1.S3Api`. */
  readonly unary: ReadonlyMap<string, UnaryHandler>
  /** Streaming RPCs, restricted to root. */
  readonly streaming: ReadonlyMap<string, StreamHandler>
}

export function createS3Api(context: S3Context): S3Api {
  const needVersions: OperationContext['needVersions'] = (untilMs, done) =>
    context.needVersions(untilMs, (known) => done(known.ok ? known : featureLevelError(known.error)))
  const { world, store, blobs, users, rules, pageRecords, dayMs = DAY_MS } = context
  const { clock, random } = world
  const versions = { kept: createVersionedBuckets(), lines: createObjectLocks(), rules, dayMs, needVersions }
  const operating: OperationContext = {
    clock,
    random,
    digests: digestsOf(world),
    store,
    blobs,
    pageRecords,
    ...versions,
  }
  return {
    applyRules: (by) => runLifecycle({ ...by, world, context: operating }),
    objects: createObjectService({ ...context, dayMs, needVersions }),
    unary: new Map([
      ...adminHandlers(context),
      ...backupHandlers({ ...context, dayMs }),
      ...versioningHandlers(operating, users),
      ...browseHandlers({ ...operating, users, secretOf: context.secretOf }),
      [FILES_PATHS.check, checkHandler(context)],
    ]),
    streaming: new Map([[OBJECT_BACKUP_PATHS.writeBlob, restoreBlobHandler(context)]]),
  }
}
export { failureOf } from './handlers.ts'
