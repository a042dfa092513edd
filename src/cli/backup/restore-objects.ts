/** `skein restore TARGET --bucket NAME`, and the summary of restored objects. */
import { storedName, type RestoreOptions, type SavedObjects } from '../../ops/backup/index.ts'
import { count, formatSize } from '../../ops/health/index.ts'
import { isComplete, previewObjects, restoreBucket, type RestoredObjects } from '../../ops/restore/index.ts'
import { withClient } from '../client-session.ts'
import { publicPatterns } from '../data/bucket-public.ts'
import { commandLine } from '../command-name.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { printPlan } from './restore-plan.ts'
import { restoreOptions, withObjectCalls, type Snapshot } from './restore-source.ts'

export async function restoreOneBucket(
  parsed: Parsed,
  output: Output,
  { context, manifest, isPartial }: Snapshot,
): Promise<number> {
  const options = restoreOptionsOf(parsed)
  const saved =
    manifest.files ??
    refuse('not-found', 'cannot restore the bucket: this snapshot has no objects', 'Choose another one with --at.')
  const exitCode = await withClient(parsed, async (client, session) =>
    withObjectCalls(session, async (calls) => {
      const operator = {
        ...restoreOptions(parsed),
        world: session.world,
        client,
        output,
        addresses: session.endpoints.addresses,
      }
      const source = { context, calls, saved }
      if (!parsed.flag('dry-run')) return printObjects(output, await restoreBucket(operator, source, options))
      const objects = await previewObjects(operator, source, options)
      return printPlan(
        { output, commandLine: restoreOptions(parsed).commandLine, saved: {} },
        { spaces: [], objects, refusal: objects.refusal, lacksSpaces: false },
      )
    }),
  )
  return isPartial === true ? EXIT.refused : exitCode
}

export function printNoObjects(output: Output): number {
  if (!output.json) output.print('No objects were restored: this snapshot has none.')
  return EXIT.withoutFiles
}

function restoreOptionsOf(parsed: Parsed): RestoreOptions {
  const [bucket = '', prefix, file, to] = ['bucket', 'prefix', 'file', 'to'].map((name) => parsed.text(name))
  if (prefix !== undefined && file !== undefined) usage('give either --prefix or --file, not both')
  return {
    start: storedName(`${bucket}/${prefix ?? file ?? ''}`),
    isExactName: file !== undefined,
    replaces: parsed.flag('force'),
    ...(to !== undefined && { to }),
  }
}

/** The largest time that a `Date` can hold. An object's expiration time under a lifecycle rule can be later. */
const LAST_DATE_MS = 8.64e15

/** Prints the summary and returns the exit code. `whole` is given if all of a snapshot's objects were restored. */
export function printObjects(output: Output, restored: RestoredObjects, allObjects?: SavedObjects): number {
  const { report } = restored
  if (output.json) output.object(report)
  else describeObjects(output, restored, allObjects)
  return isComplete(report) ? EXIT.ok : EXIT.refused
}

function describeObjects(
  output: Output,
  { report, withKeys }: RestoredObjects,
  allObjects: SavedObjects | undefined,
): void {
  const { files, bytes, kept, lackOldVersions, damaged, buckets, staysClosed, missingUsers, accessKeys } = report
  const inBuckets = buckets.length === 0 ? '' : ` in ${buckets.join(', ')}`
  output.print(`${count(files, 'object')} with ${formatSize(bytes)} ${files === 1 ? 'is' : 'are'} back${inBuckets}`)
  if (report.wasDeleted)
    output.print('  The object was already deleted when this backup was made. Choose an earlier one with --at.')
  for (const { bucket, rule, isOld, count: number, firstKey, firstMs } of report.expiring) {
    const objectsText = count(number, isOld ? 'restored noncurrent version' : 'restored object')
    const firstKeyText = `${number === 1 ? '' : 'the first, '}${JSON.stringify(firstKey)}`
    const expiryTime = new Date(Math.min(firstMs, LAST_DATE_MS)).toISOString()
    output.print(
      inOneLine(
        `  The lifecycle rule ${JSON.stringify(rule)} of ${bucket} will expire ${objectsText}: ${firstKeyText} at ${expiryTime}`,
      ),
    )
  }
  if (report.expiring.length > 0)
    output.print('  To keep them, change the rule before then, or restore into another bucket with --to.')
  if (report.withoutRules.length > 0)
    output.print(
      `  The lifecycle rules of ${report.withoutRules.join(', ')} were not restored: an existing bucket keeps its own.`,
    )
  for (const bucket of report.publicBuckets)
    output.print(
      bucket.isRestored
        ? `  Public, as in the backup: ${publicPatterns(bucket).join(', ')}`
        : `  Public access to ${publicPatterns(bucket).join(', ')} was not restored: an existing bucket keeps its own setting, and a new one may have objects that were private.`,
    )
  if (allObjects !== undefined && buckets.length > 0 && allObjects.withRules !== true)
    output.print('  The format of this backup has no lifecycle rules. If the buckets had any, set them again.')
  if (kept.length > 0)
    output.print(`  ${count(kept.length, 'object')} existed and were left unchanged. --force replaces them.`)
  if (lackOldVersions.length > 0)
    output.print(
      `  ${count(lackOldVersions.length, 'object')} restored without some noncurrent versions: the bucket keeps none, or has others in their place`,
    )
  if (damaged.length > 0) output.print(`  Objects that are damaged in the backup: ${damaged.length}`)
  for (const { name, reason } of damaged) output.print(`    ${inOneLine(name)}: ${inOneLine(reason)}`)
  for (const bucket of staysClosed)
    output.print(
      `  ${bucket} stays closed: an interrupted restore has restored only some of its objects. Restore the whole bucket, or open it as it is: ${commandLine(`bucket open ${bucket}`)}`,
    )
  if (missingUsers.length > 0)
    output.print(`  These users of the backup do not exist in this cluster: ${missingUsers.join(', ')}`)
  if (accessKeys.length > 0)
    output.print(
      `  ${count(accessKeys.length, 'access key')} restored; access keys need the cluster key that was in use at the backup`,
    )
  else if (allObjects !== undefined && !withKeys)
    output.print('  Access keys were left out, because the cluster had buckets or access keys already.')
}
