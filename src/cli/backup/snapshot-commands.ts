/**
 * `skein backup list`, `verify` and `prune`. They read the backup directory or S3 bucket, and contact no Skein server.
 */
import { refuseIfMonths } from '../../platform/base/index.ts'
import { count, formatSize } from '../../ops/health/index.ts'
import {
  checkTarget,
  describeStale,
  prune,
  readManifests,
  requireTarget,
  type BackupContext,
  type Manifest,
} from '../../ops/backup/index.ts'
import { EXIT, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table } from '../table.ts'
import { withDisk } from '../../ops/node/backup-files/index.ts'
import { lockHolder, targetAt } from './targets.ts'

const MAX_KEEP_MS = 100_000 * 86_400_000

export async function useTarget(
  subcommand: 'list' | 'verify' | 'prune',
  location: string,
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const openTarget = await targetAt(location, parsed, output)
  return withDisk(async (world) => {
    const context = { world, target: await openTarget(world) }
    await requireTarget(context)
    if (subcommand === 'list') return list(context, output)
    return subcommand === 'verify' ? check(context, parsed, output) : pruneSnapshots(context, parsed, output)
  })
}

type SnapshotSummary = {
  readonly moment: string
  readonly spaces: readonly string[]
  /** The spaces and buckets that the snapshot does not have whole. Undefined if there are none. */
  readonly incomplete: readonly string[] | undefined
  /** Whether the spaces were saved at one instant. Undefined before 0.8.0. */
  readonly isInstant: boolean | undefined
  /** The number of S3 objects in the backup snapshot. Undefined if it was made without objects. */
  readonly files: number | undefined
  readonly bytes: number | undefined
  /** Why the snapshot's manifest cannot be read. */
  readonly problem: string | undefined
}

async function list(context: BackupContext, output: Output): Promise<number> {
  const summaries = (await readManifests(context)).map(({ name, manifest, problem }): SnapshotSummary => ({
    moment: name,
    spaces: manifest?.spaces.map((space) => space.name) ?? [],
    incomplete: manifest?.staleSpaces?.map((stale) => stale.bucket ?? stale.name),
    isInstant: manifest?.instant?.isCommon,
    files: manifest?.files?.count,
    bytes: manifest?.files?.bytes,
    problem: problem?.message,
  }))
  for (const { problem } of summaries) if (problem !== undefined) output.progress(inOneLine(problem))
  const code = summaries.some(({ problem }) => problem !== undefined) ? EXIT.refused : EXIT.ok
  if (output.json) {
    output.object({ moments: summaries })
    return code
  }
  const rows = summaries.map(({ moment: snapshotName, spaces, incomplete, files, bytes = 0, problem }) => ({
    cells: [
      { text: snapshotName },
      {
        text:
          problem !== undefined ? 'unreadable' : files === undefined ? 'not saved' : `${files} (${formatSize(bytes)})`,
      },
      { text: spaces.join(', ') + (incomplete === undefined ? '' : ` (incomplete: ${incomplete.join(', ')})`) },
    ],
  }))
  const columns = [
    { title: 'SNAPSHOT', leaveOut: 0 },
    { title: 'OBJECTS', leaveOut: 0 },
    { title: 'SPACES', leaveOut: 1 },
  ]
  for (const line of table(output, columns, rows)) output.print(line)
  return code
}

async function check(context: BackupContext, parsed: Parsed, output: Output): Promise<number> {
  const report = await checkTarget(context, parsed.text('at'))
  const { moments, chunks, damage, notRecorded } = report
  if (output.json) output.object(report)
  else if (damage.length === 0)
    output.print(`${count(moments.length, 'snapshot')} and ${count(chunks, 'chunk')} are intact`)
  else {
    for (const { moment: snapshotName, what, reason } of damage)
      output.print(`${snapshotName} ${inOneLine(what)}: ${inOneLine(reason)}`)
    output.print(
      notRecorded === undefined
        ? 'The next backup sends it again if the cluster still has it.'
        : `The damage could not be recorded, so the next backup sends again only what is missing or truncated: ${inOneLine(notRecorded)}`,
    )
  }
  if (damage.length > 0) return EXIT.refused
  // The newest that was checked is the one that a restore would choose.
  const newest = (await readManifests(context)).findLast(({ name }) => moments.includes(name))
  return newest?.manifest === undefined ? EXIT.ok : printContents(output, newest.name, newest.manifest)
}

/** What a snapshot lacks cannot be damaged, and must not pass for intact. Returns the exit code of its backup. */
function printContents(output: Output, name: string, { spaces, files, staleSpaces = [] }: Manifest): number {
  if (!output.json)
    output.print(
      `  The newest, ${name}, has ${count(spaces.length, 'space')} and ${count(files?.count ?? 0, 'object')}.`,
    )
  for (const stale of staleSpaces) output.progress(`warning: in the snapshot ${name}, ${describeStale(stale)}`)
  if (files !== undefined) return staleSpaces.length === 0 ? EXIT.ok : EXIT.withoutSome
  output.progress(`warning: the snapshot ${name} lacks the objects, which could not be saved`)
  return EXIT.withoutFiles
}

async function pruneSnapshots(context: BackupContext, parsed: Parsed, output: Output): Promise<number> {
  refuseIfMonths('--keep', parsed.text('keep'))
  const keepMs = parsed.durationMs('keep', 0, MAX_KEEP_MS)
  const snapshot = parsed.text('at')
  if ((keepMs === undefined) === (snapshot === undefined))
    usage('skein backup prune needs --keep DURATION or --at SNAPSHOT')
  const report = await prune(context, {
    ...lockHolder(output),
    ...(keepMs !== undefined && { beforeMs: Date.now() - keepMs }),
    ...(snapshot !== undefined && { snapshot }),
  })
  if (output.json) output.object(report)
  else {
    const { forgotten, kept, removedBytes } = report
    output.print(
      `${count(forgotten.length, 'snapshot')} forgotten, ${kept.length} kept, ${formatSize(removedBytes)} freed`,
    )
  }
  if (report.isCountedFromNewest === true)
    output.progress(
      'warning: --keep counted back from the newest snapshot, which expired over 30 days ago. Check this machine’s clock, and that backups run.',
    )
  if (report.unreadable.length === 0) return EXIT.ok
  output.progress(
    `No content was deleted, because it is not known which content these damaged backups need: ${report.unreadable.join(', ')}. Prune each of them with --at.`,
  )
  return EXIT.refused
}
