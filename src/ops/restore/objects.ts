/** Plans and restores the objects of a snapshot: some of one bucket, or all with their settings and access keys. */
import type { ObjectBackupCalls } from '../../client/index.ts'
import { SkeinError, type Failure } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { BackupContext, ObjectCounts, RestoreOptions, RestoreReport, SavedObjects } from '../backup/index.ts'
import { bucketsToRestore, countObjects, findPublished, mayRestoreAccessKeys, restoreObjects } from '../backup/index.ts'
import { count } from '../health/index.ts'
import { denialOf, type Cluster } from './destination.ts'
import { intentOf, type Intent } from './intents.ts'
import { checkObjectQuota } from './object-quota.ts'
import { refusal } from './plan.ts'
import { withMetadataSettings, type CommandLine, type Reporter } from './settings.ts'
import type { Catalogue, OnProgress } from './space-backup.ts'

export type ObjectsSource = {
  readonly context: BackupContext
  readonly calls: ObjectBackupCalls
  readonly saved: SavedObjects
}

export type RestoredObjects = { readonly report: RestoreReport; readonly withKeys: boolean }

export type ObjectsPlan = ObjectCounts & {
  readonly buckets: readonly string[]
  /** The buckets that do not exist, or that an interrupted restore has left closed. */
  readonly newBuckets: readonly string[]
  /** The new buckets that have public prefixes in the backup. */
  readonly publicBuckets: readonly { readonly name: string; readonly publicPrefixes: readonly string[] }[]
  readonly refusal: Failure | undefined
}

export type ObjectsOperator = Cluster & {
  readonly output: Reporter
  readonly commandLine: CommandLine
  /** `--allow-public`: objects that were private in the backup may go under the public prefixes of existing buckets. */
  readonly allowsPublic?: boolean
}

/** Resolves with why the cluster cannot take the objects, if so. Rejects if the backup lacks those that are named. */
export async function checkObjects(
  operator: ObjectsOperator,
  source: ObjectsSource,
  options: RestoreOptions,
): Promise<Failure | undefined> {
  return (await checkDestination(operator, source, options)) ?? (await planPrivacy(operator, source, options)).refusal
}

/** Adds to the options what is public now, and refuses to write a private object there. */
async function planPrivacy(
  { client, allowsPublic = false }: ObjectsOperator,
  { context, calls, saved }: ObjectsSource,
  given: RestoreOptions,
): Promise<{ readonly options: RestoreOptions; readonly refusal?: Failure }> {
  if (allowsPublic || saved.listings.length === 0) return { options: given }
  const buckets = await client.buckets.list()
  const publicPrefixes = new Map(
    buckets.flatMap(({ name, publicPrefixes: own }) => (own ? [[name, own] as const] : [])),
  )
  const options = { ...given, publicPrefixes }
  const { total, examples } = await findPublished(context, calls, saved, options)
  if (total === 0) return { options }
  const names = [...examples.toSorted().map((name) => JSON.stringify(name)), ...(total > examples.length ? ['…'] : [])]
  const message = `${count(total, 'object')} that the backup has as private would become public: ${names.join(', ')}`
  const hint = 'Restore into a private bucket with --bucket and --to, or add --allow-public.'
  return { options, refusal: refusal('invalid-request', message, hint) }
}

async function restoreUnlessPublishing(
  operator: ObjectsOperator,
  source: ObjectsSource,
  given: RestoreOptions,
  intent?: Intent,
): Promise<RestoreReport> {
  const plan = await planPrivacy(operator, source, given)
  if (plan.refusal !== undefined) throw new SkeinError(plan.refusal)
  await intent?.record()
  return restoreObjects(source.context, source.calls, source.saved, plan.options)
}

async function checkDestination(
  operator: ObjectsOperator,
  { context, saved }: ObjectsSource,
  options: RestoreOptions,
): Promise<Failure | undefined> {
  const { client, commandLine } = operator
  const { to } = options
  // A restore with no objects to write would not notice a wrong name.
  if (to !== undefined && !(await client.buckets.list()).some(({ name }) => name === to))
    return refusal(
      'not-found',
      `there is no bucket ${JSON.stringify(to)}`,
      `See all buckets: ${commandLine('bucket list')}`,
    )
  // Rejects if the backup lacks the bucket.
  await bucketsToRestore(context, saved, options)
  return checkObjectQuota(client, { context, saved }, options)
}

/**
 * Counts what a restore would write and keep. It reads the backup's listing, but not the content of its objects.
 * `isEmptyCluster` skips the checks of existing buckets.
 */
export async function previewObjects(
  operator: ObjectsOperator,
  source: ObjectsSource,
  options: RestoreOptions,
  isEmptyCluster = false,
): Promise<ObjectsPlan> {
  const { context, calls, saved } = source
  const refusal = await (isEmptyCluster
    ? checkObjectQuota(operator.client, source, options)
    : checkObjects(operator, source, options))
  const savedBuckets = await bucketsToRestore(context, saved, options)
  const buckets = options.to === undefined ? savedBuckets.map(({ name }) => name) : [options.to]
  const { spaces } = await operator.client.spaces.drain()
  const hasObjects = spaces.some(({ name }) => name === OBJECT_METADATA_SPACE)
  const existing = new Set(hasObjects ? (await operator.client.buckets.list()).map(({ name }) => name) : [])
  const counts = await countObjects(context, hasObjects && refusal === undefined ? calls : undefined, saved, options)
  const publicBuckets = (options.to === undefined ? savedBuckets : [])
    .filter(({ name, publicPrefixes }) => !existing.has(name) && publicPrefixes.length > 0)
    .map(({ name, publicPrefixes }) => ({ name, publicPrefixes }))
  return { ...counts, buckets, newBuckets: buckets.filter((name) => !existing.has(name)), publicBuckets, refusal }
}

export function bucketIntent(operator: ObjectsOperator, { start, to, isExactName }: RestoreOptions): Intent {
  const [source = ''] = start.split('/', 1)
  const name = to ?? source
  const selection = `${isExactName === true ? 'object' : 'prefix'} ${start}`
  return intentOf(operator, { kind: name === source ? 'bucket' : 'destination bucket', name }, selection)
}

export async function restoreBucket(
  operator: ObjectsOperator,
  source: ObjectsSource,
  options: RestoreOptions,
): Promise<RestoredObjects> {
  const refusal = await checkDestination(operator, source, options)
  if (refusal !== undefined) throw new SkeinError(refusal)
  // Only root may restore objects. Any other user must be rejected before it leaves an intent.
  const denial = await denialOf(operator.client)
  if (denial !== undefined) throw new SkeinError(denial)
  const intent = bucketIntent(operator, options)
  const onClosed = async (): Promise<void> => intent.release()
  const report = await restoreUnlessPublishing(operator, source, { ...options, onClosed }, intent)
  await intent.release()
  return { report, withKeys: false }
}

/**
 * Restores all objects, the settings of their metadata space and, into a cluster without any, the access keys.
 * `wasEmpty` says that whatever the cluster has comes from an interrupted run of this restore.
 */
export async function restoreAllObjects(
  restore: ObjectsOperator & {
    readonly catalogue: () => Promise<Catalogue>
    readonly onProgress?: OnProgress
  },
  { context, calls, saved }: ObjectsSource,
  {
    wasEmpty = false,
    ...options
  }: Pick<RestoreOptions, 'replaces' | 'onClosed' | 'only' | 'onCurrent'> & { readonly wasEmpty?: boolean },
): Promise<RestoredObjects> {
  const { client, catalogue, onProgress } = restore
  const settings = (await catalogue()).get(OBJECT_METADATA_SPACE)?.[0]
  const withKeys = wasEmpty || (await mayRestoreAccessKeys(context, saved, client))
  let done = 0
  const onObject = (): void => onProgress?.('restoring', ++done, saved.count)
  const report = await withMetadataSettings(restore, { saved: settings, wasEmpty }, async () =>
    restoreUnlessPublishing(restore, { context, calls, saved }, { ...options, start: '', withKeys, onObject }),
  )
  return { report, withKeys }
}

/** Whether all objects that were asked for were, or would be, restored or kept. */
export const isComplete = ({ damaged, wasDeleted }: Pick<RestoreReport, 'damaged' | 'wasDeleted'>): boolean =>
  damaged.length === 0 && !wasDeleted
