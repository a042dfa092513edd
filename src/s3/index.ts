/**
 * s3: files, offered through S3's API. Begin with `objects-service.ts`, which takes a request.
 *
 * Promises: (1) no byte of a request counts before its signature is checked; (2) a body is taken out of its framing and compared with
 * every digest that came with it; (3) what was answered is seen by every later read and listing, and a condition of a write holds at
 * the moment at which it takes effect; (4) what is not served is refused by name.
 * Never: knows which servers have the files.
 * Source: AWS, "Amazon S3 API Reference".
 */
import type { Result } from '../base/index.ts'
import type { Blobs } from '../chunks/index.ts'
import type { ObjectService, StreamHandler, UnaryHandler } from '../port/index.ts'
import { FILES_PATHS, SAVING_PATHS } from '../wire/index.ts'
import type { Task } from '../tasks/index.ts'
import type { World } from '../world/index.ts'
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
  /** The store of large content. */
  readonly blobs: Blobs
  /** Content of up to this size is a value in the space for files. */
  readonly inlineBytes?: number
  readonly secretOf: (accessKey: string) => string
  readonly counts: RequestCounts
  /** An upload was refused because of the servers, and not because of the client. */
  readonly onRefusedUpload: (code: string) => void
  /** Creates the space for files if it does not exist. */
  readonly prepare: (deadlineMs: number, done: (result: Result<void>) => void) => void
  readonly users: FileUsers
  /** Calls back without a failure once every server knows versions, now and for ever. */
  readonly needVersions: (untilMs: number, done: (known: Result<void>) => void) => void
  /** How long a day is for the rules of buckets. It is shorter in tests. */
  readonly dayMs?: number
  readonly rules: KnownRules
  /** Returns the hosts by which clients know the cluster. */
  readonly hosts: () => readonly string[]
  /** Whether clients ask over TLS. */
  readonly hasTls: boolean
} & Pick<Context, 'pageRecords'> &
  Pick<SavingContext, 'lacksHolds'> &
  Pick<CheckingContext, 'inspect' | 'nameCopies' | 'missingNameCopies' | 'refresh'>

export type Files = {
  /** Ends what the rules of buckets say, as long as this server leads the space for files. */
  readonly applyRules: (by: Pick<RulesContext, 'tasks' | 'leads'>) => Task
  readonly objects: ObjectService
  /** The calls of `skein.v1.Files`. */
  readonly unary: ReadonlyMap<string, UnaryHandler>
  /** Calls that take a stream. Only root may make them. */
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
