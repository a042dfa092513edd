/** `skein undo`: reverts keys to an earlier time or revision. */
import { failure, SkeinError, strictText, text, toHex } from '../../platform/base/index.ts'
import type { Client, UndoneKey, UndoOptions, UndoResult } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { RANGE_OPTIONS, rangeOf, show } from './kv.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { sinceOf } from '../since.ts'

export const UNDO_OPTIONS: OptionSpecs = {
  ...RANGE_OPTIONS,
  to: option('TIME', 'revert to 10m, 1h or 2d ago, or to a time such as 2026-03-01T14:30 (default: none)'),
  'to-rev': option('REVISION', 'revert to this revision (default: none)'),
  'until-rev': option('REVISION', 'leave keys alone that changed after this revision (default: the current one)'),
  'include-leased': flag('also revert keys that had or have a lease'),
  'dry-run': flag('list what would be reverted, and write nothing'),
}

const NOT_STRONG = {
  available: 'an available space has no history of revisions, only the current values of its CRDTs',
  sharded: 'each shard of a sharded space has its own revisions, and a split leaves the history behind',
} as const

export function refuseUndo(kind: keyof typeof NOT_STRONG): never {
  const refusal = failure('invalid-request', `undo needs a strong space: ${NOT_STRONG[kind]}`)
  throw new SkeinError({ ...refusal, hint: 'Restore a backup into another space, and copy the keys from there.' })
}

export async function undo(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const dryRun = parsed.flag('dry-run')
  const untilRevision = parsed.number('until-rev', 1, Number.MAX_SAFE_INTEGER)
  const result = await client.undo({
    ...rangeOf('undo', parsed),
    ...targetOf(parsed),
    ...(untilRevision !== undefined && { untilRevision }),
    dryRun,
    includeLeased: parsed.flag('include-leased'),
    onKey: (undone) => printKey(undone, output),
  })
  const { conflicts, withoutLease, failed } = result
  const counts = { conflicts: conflicts.length, withoutLease: withoutLease.length, failed: failed.length }
  if (output.json) output.object({ ...result, ...counts, dryRun })
  else for (const line of summaryOf(result, dryRun)) output.print(line)
  return conflicts.length + failed.length + result.reordered.length > 0 ? EXIT.refused : EXIT.ok
}

function targetOf(parsed: Parsed): Pick<UndoOptions, 'since' | 'withinMs' | 'revision'> {
  const time = parsed.text('to')
  const revision = parsed.number('to-rev', 1, Number.MAX_SAFE_INTEGER)
  if (time === undefined) return { revision: revision ?? usage('skein undo needs --to TIME or --to-rev REVISION') }
  if (revision !== undefined) usage('--to and --to-rev cannot be used together')
  const target = sinceOf(time, 'to')
  if ('since' in target ? target.since.getTime() > Date.now() : target.withinMs === 0)
    usage(`--to must be in the past, not ${JSON.stringify(time)}`)
  return target
}

function printKey({ key, action, outcome, reason, withoutLease }: UndoneKey, output: Output): void {
  if (output.json)
    return output.object({
      key: text(key),
      ...(strictText(key) === undefined && { keyHex: toHex(key) }),
      action,
      outcome,
      reason,
      withoutLease,
    })
  const note = reason ?? (withoutLease === true ? 'without its old lease' : undefined)
  return output.print(
    inOneLine(
      `${(outcome === 'reverted' ? action : outcome).padEnd(8)}  ${show(key, output)}${note === undefined ? '' : `  (${note})`}`,
    ),
  )
}

const keys = (count: number): string => (count === 1 ? '1 key' : `${count} keys`)

function summaryOf(result: UndoResult, isDryRun: boolean): readonly string[] {
  const { revision, untilRevision, revisionBefore, reverted, conflicts, leased, held, withoutLease, failed, hasJobs } =
    result
  const next = isDryRun
    ? `To apply exactly this, use --to-rev ${revision} --until-rev ${untilRevision} without --dry-run.`
    : `To reverse this, undo the same keys with --to-rev ${revisionBefore}.`
  return [
    `${isDryRun ? 'Would revert' : 'Reverted'} ${keys(reverted)} to revision ${revision}.`,
    conflicts.length > 0 && `Conflicts: ${keys(conflicts.length)} changed after revision ${untilRevision}, left alone.`,
    leased > 0 && `Skipped ${keys(leased)} with a lease; --include-leased reverts them too.`,
    held > 0 && `Skipped ${keys(held)} of locks or jobs that running processes hold.`,
    withoutLease.length > 0 &&
      `The old lease of ${keys(withoutLease.length)} no longer exists. A key that has no other never expires.`,
    failed.length > 0 && `Failed: ${keys(failed.length)} cannot be reverted, for the reasons above.`,
    ...result.reordered.map(({ queue, group }) =>
      inOneLine(`The jobs of the group ${JSON.stringify(group)} in the queue ${queue} may run out of order.`),
    ),
    hasJobs && 'Some keys look like a queue’s: reverting them makes completed jobs run again.',
    reverted > 0 && next,
  ].filter((line) => line !== false)
}
