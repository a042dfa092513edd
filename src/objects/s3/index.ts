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
import { FILES_PATHS, SAVING_PATHS } from '../../protocol/wire/index.ts'
import type { Task } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { FileUsers } from './access.ts'
import type { CheckingContext } from './checking.ts'
import { checkHandler } from './checking.ts'
import { lookingHandlers } from './looking.ts'
import { filesHandlers } from './handlers.ts'
import { createObjectService } from './objects-service.ts'
import { digestsOf } from './digests.ts'
import type { RulesContext } from './rules/ending.ts'
import { applyRules } from './rules/ending.ts'
import { DAY_MS } from './rules/keys.ts'
import type { KnownRules } from './rules/known-rules.ts'
import type { Context } from './service-types.ts'
import { rememberKept } from './versions/kept-buckets.ts'
import { createLines } from './versions/lines.ts'
import { undoHandlers } from './versions/people.ts'
import { problemFrom } from './versions/settings.ts'
import type { RequestCounts } from './request-figures.ts'
import type { SavingContext } from './saving/context.ts'
import { savingHandlers } from './saving/handlers.ts'
import { newBlobHandler } from './saving/new-blob.ts'
import type { Store } from './store.ts'

export { ownerOf } from './access-keys.ts'
export { readLastBackup } from './saving/last-backup.ts'
export { RULES } from './rules/keys.ts'
export { rememberRules } from './rules/known-rules.ts'
export { endOldUploads } from './uploads/ending.ts'
export type { FileUsers } from './access.ts'
export { readListPage, type ListPage } from './list-page.ts'
export { createRequestCounts, type RequestCounts, type RequestFigures } from './request-figures.ts'
export { percentDecoded, percentEncoded } from './percent.ts'
export { digestsOf } from './digests.ts'
export { isoDate, parseHttpDate } from './times.ts'
export { signedFields, type Signer } from './signing.ts'
export { readXml } from './xml.ts'

export type FilesContext = {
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
  readonly users: FileUsers
  /** Succeeds once the cluster feature level supports object versioning. */
  readonly needVersions: (untilMs: number, done: (known: Result<void>) => void) => void
  /** The length of a day for lifecycle rules. Tests shorten it. */
  readonly dayMs?: number
  readonly rules: KnownRules
  /** Returns the cluster's host names, for virtual-hosted-style requests. */
  readonly hosts: () => readonly string[]
  readonly hasTls: boolean
} & Pick<Context, 'pageRecords'> &
  Pick<SavingContext, 'lacksHolds'> &
  Pick<CheckingContext, 'inspect' | 'nameCopies' | 'missingNameCopies' | 'refresh'>

export type Files = {
  /** Starts the task that applies lifecycle rules while this server leads the object metadata space. */
  readonly applyRules: (by: Pick<RulesContext, 'tasks' | 'leads'>) => Task
  readonly objects: ObjectService
  /** The unary RPCs of `skein.v1.Files`. */
  readonly unary: ReadonlyMap<string, UnaryHandler>
  /** Streaming RPCs, restricted to root. */
  readonly streaming: ReadonlyMap<string, StreamHandler>
}

export function createFiles(context: FilesContext): Files {
  const needVersions: Context['needVersions'] = (untilMs, done) =>
    context.needVersions(untilMs, (known) => done(known.ok ? known : problemFrom(known.error)))
  const { world, store, blobs, users, rules, pageRecords, dayMs = DAY_MS } = context
  const { clock, random } = world
  const versions = { kept: rememberKept(), lines: createLines(), rules, dayMs, needVersions }
  const operating: Context = { clock, random, digests: digestsOf(world), store, blobs, pageRecords, ...versions }
  return {
    applyRules: (by) => applyRules({ ...by, world, context: operating }),
    objects: createObjectService({ ...context, dayMs, needVersions }),
    unary: new Map([
      ...filesHandlers(context),
      ...savingHandlers({ ...context, dayMs }),
      ...undoHandlers(operating, users),
      ...lookingHandlers({ ...operating, users, secretOf: context.secretOf }),
      [FILES_PATHS.check, checkHandler(context)],
    ]),
    streaming: new Map([[SAVING_PATHS.writeBlob, newBlobHandler(context)]]),
  }
}
export { failureOf } from './handlers.ts'
