/** `skein restore` from a backup target written by `skein backup TARGET --all-spaces --files`. */
import { createWriteStream, openSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { formatSize } from '../../ops/health/index.ts'
import type { Manifest, RestoreOptions, RestoreReport, SavedObjects } from '../../ops/backup/index.ts'
import {
  isDamage,
  mayRestoreAccessKeys,
  readManifests,
  readSpace,
  restoreObjects,
  storedName,
} from '../../ops/backup/index.ts'
import { connectObjectBackup } from '../../client/index.ts'
import type { SpaceSettings } from '../../protocol/wire/index.ts'
import { withClient } from '../client-session.ts'
import { requireBucket } from '../data/require-bucket.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { temporaryDirectory } from '../../ops/node/index.ts'
import { count, SUFFIX, withDisk } from '../../ops/node/backup-files/index.ts'
import { claimScratchPrefix, withMetadataSettings } from '../../ops/node/backup/index.ts'
import type { OpenTarget } from './targets.ts'

export type Chosen = { readonly name: string; readonly moment: Manifest }
type From = { readonly open: OpenTarget; readonly chosen: Chosen; readonly output: Output }

/**
 * Selects the backup snapshot named by `--at`, or the newest. Throws if objects are wanted and only older ones have
 * them.
 */
export function chooseSnapshot(parsed: Parsed, output: Output, open: OpenTarget): Promise<Chosen> {
  return withDisk(async (world) => {
    const context = { world, target: open(world) }
    const all = await readManifests(context)
    const wanted = parsed.text('at')
    const found = all.findLast(({ name }) => name.startsWith(wanted ?? ''))
    if (found === undefined) {
      if (wanted === undefined) return refuse('not-found', 'there is no backup yet')
      return refuse('not-found', `there is no snapshot ${wanted}`, 'See all: skein backup list TARGET')
    }
    const { name, moment, problem } = found
    if (problem !== undefined) {
      const other = all.findLast((one) => one.moment !== undefined)
      if (other === undefined || !isDamage(problem)) throw problem
      refuse(problem.code, problem.message, `The newest that can be read: --at ${other.name}`)
    }
    const laterDated = wanted === undefined ? all.findLast((one) => one.name > name) : undefined
    if (laterDated !== undefined)
      output.progress(
        `warning: ${name} was made last, although ${laterDated.name} has a later date: a clock was wrong, or a version before 0.5.0 made that one. --at chooses it.`,
      )
    const wantsFiles = parsed.flag('all-spaces') || ['bucket', 'up-data'].some((one) => parsed.text(one) !== undefined)
    if (wanted === undefined && wantsFiles && moment.files === undefined)
      for (const earlier of all.toReversed())
        if (earlier.moment?.files !== undefined)
          refuse(
            'not-found',
            `the newest snapshot, ${name}, has no objects`,
            `The newest with objects: --at ${earlier.name}. To restore without objects: --at ${name}.`,
          )
    return { name, moment }
  })
}

/**
 * Downloads the selected spaces' backups to a temporary directory and calls `use` with it. If several spaces are
 * selected, a damaged backup is reported and skipped.
 */
export async function withSavedSpaces(
  { open, chosen, output }: From,
  which: (name: string) => boolean,
  use: (directory: string) => Promise<number>,
): Promise<number> {
  const spaces = chosen.moment.spaces.filter(({ name }) => which(name))
  if (spaces.length === 0)
    refuse(
      'not-found',
      `the backup ${chosen.name} has no such space`,
      `It has: ${chosen.moment.spaces.map(({ name }) => name).join(', ')}`,
    )
  const { path: directory, remove } = temporaryDirectory(claimScratchPrefix())
  try {
    const damaged: string[] = []
    await withDisk(async (world) => {
      const context = { world, target: open(world) }
      for (const space of spaces) {
        const file = join(directory, `${space.name}${SUFFIX}`)
        await pipeline(
          Readable.from(readSpace(context, space)),
          createWriteStream(file, { fd: openSync(file, 'w', 0o600) }),
        ).catch((error: unknown) => {
          if (spaces.length === 1 || !isDamage(error)) throw error
          rmSync(file)
          damaged.push(space.name)
          output.progress(`${space.name} was not restored: ${error.message}`)
        })
      }
    })
    const code = damaged.length < spaces.length ? await use(directory) : EXIT.ok
    return code === EXIT.ok && damaged.length > 0 ? EXIT.refused : code
  } finally {
    remove()
  }
}

/** Restores objects into a running cluster: all of them and the access keys, unless `--bucket` is given. */
export async function restoreSavedObjects(
  parsed: Parsed,
  output: Output,
  { open, chosen }: From,
  metadata?: SpaceSettings,
): Promise<number> {
  const wish = restoreOptionsOf(parsed)
  return withClient(parsed, async (client, { world, endpoints, options }) => {
    const context = { world, target: open(world) }
    const { files } = chosen.moment
    if (files === undefined) {
      if (wish.start !== '') refuse('not-found', 'this snapshot has no objects', 'Choose another one with --at.')
      if (!output.json) output.print('No objects were restored: this snapshot has none.')
      return EXIT.withoutFiles
    }
    // Check now that the destination bucket exists: a restore with no objects to write would not notice a wrong name.
    if (wish.to !== undefined) await requireBucket(client, wish.to)
    const isWhole = wish.start === ''
    const withKeys = isWhole && (await mayRestoreAccessKeys(context, files, client))
    const calls = connectObjectBackup(world, { ...options, endpoints: endpoints.addresses })
    try {
      const report = await withMetadataSettings(client, metadata, output, async () =>
        restoreObjects(context, calls, files, { ...wish, withKeys }),
      )
      printRestored(output, report, { files, isWhole, withKeys })
      return report.damaged.length === 0 && !report.wasDeleted ? EXIT.ok : EXIT.refused
    } finally {
      calls.close()
    }
  })
}

function restoreOptionsOf(parsed: Parsed): RestoreOptions {
  const [bucket, prefix, file, to] = ['bucket', 'prefix', 'file', 'to'].map((name) => parsed.text(name))
  if (bucket === undefined) return { start: '', replaces: parsed.flag('force') }
  if (prefix !== undefined && file !== undefined) usage('give either --prefix or --file, not both')
  return {
    start: storedName(`${bucket}/${prefix ?? file ?? ''}`),
    isOne: file !== undefined,
    replaces: parsed.flag('force'),
    ...(to !== undefined && { to }),
  }
}

/** The largest time that a `Date` can hold. An object's expiration time under a lifecycle rule can be later. */
const LAST_DATE_MS = 8.64e15

type About = { readonly files: SavedObjects; readonly isWhole: boolean; readonly withKeys: boolean }

function printRestored(output: Output, report: RestoreReport, { files: saved, isWhole, withKeys }: About): void {
  const { files, bytes, kept, lackOldVersions, damaged, buckets, staysClosed, missingUsers, accessKeys } = report
  if (output.json) return output.object(report)
  const where = buckets.length === 0 ? '' : ` in ${buckets.join(', ')}`
  output.print(`${count(files, 'file')} with ${formatSize(bytes)} ${files === 1 ? 'is' : 'are'} back${where}`)
  if (report.wasDeleted)
    output.print('  The object was already deleted when this backup was made. Choose an earlier one with --at.')
  for (const { bucket, rule, isOld, count: number, firstKey, firstMs } of report.expiring) {
    const what = count(number, isOld ? 'restored noncurrent version' : 'restored object')
    const first = `${number === 1 ? '' : 'the first, '}${JSON.stringify(firstKey)}`
    const when = new Date(Math.min(firstMs, LAST_DATE_MS)).toISOString()
    output.print(
      inOneLine(`  The lifecycle rule ${JSON.stringify(rule)} of ${bucket} will expire ${what}: ${first} at ${when}`),
    )
  }
  if (report.expiring.length > 0)
    output.print('  To keep them, change the rule before then, or restore into another bucket with --to.')
  if (report.withoutRules.length > 0)
    output.print(
      `  The lifecycle rules of ${report.withoutRules.join(', ')} were not restored: an existing bucket keeps its own, and servers before 0.5.0 cannot restore them.`,
    )
  if (isWhole && buckets.length > 0 && saved.withRules !== true)
    output.print('  Backups of versions before 0.5.0 have no lifecycle rules. If the buckets had any, set them again.')
  if (kept.length > 0)
    output.print(`  ${count(kept.length, 'file')} existed and stayed as they are. --force replaces them.`)
  if (lackOldVersions.length > 0)
    output.print(
      `  ${count(lackOldVersions.length, 'file')} came without some old versions: the bucket keeps none, or has others in their place`,
    )
  if (damaged.length > 0) output.print(`  Files that the backup does not have whole: ${damaged.length}`)
  for (const { name, reason } of damaged) output.print(`    ${inOneLine(name)}: ${inOneLine(reason)}`)
  for (const bucket of staysClosed)
    output.print(
      `  ${bucket} stays closed: an interrupted restore has brought back only some of its files. Restore the whole bucket, or open it as it is: ${commandLine(`bucket open ${bucket}`)}`,
    )
  if (missingUsers.length > 0)
    output.print(`  These users of the backup do not exist in this cluster: ${missingUsers.join(', ')}`)
  if (accessKeys.length > 0)
    output.print(
      `  ${count(accessKeys.length, 'access key')} open files again if this cluster has the key of the old one`,
    )
  else if (isWhole && !withKeys)
    output.print('  Access keys were left out, because the cluster had files or keys already.')
}
