/** Validates the options of an undo, and finds the revisions that they name. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import { readBounds } from '../keys/history.ts'
import type { Call } from '../rpc/index.ts'
import type { UndoOptions, UndoResult } from './types.ts'

/** The type of each option. Undefined for those that every call checks. */
const NAMES: Readonly<Record<keyof UndoOptions, string | undefined>> = {
  key: undefined,
  rangeEnd: undefined,
  prefix: undefined,
  timeoutMs: undefined,
  signal: undefined,
  since: 'object',
  withinMs: 'number',
  revision: 'number',
  untilRevision: 'number',
  dryRun: 'boolean',
  includeLeased: 'boolean',
  onKey: 'function',
}

function refuse(message: string): never {
  throw new SkeinError(failure('invalid-request', `nothing was reverted: ${message}`))
}

/** A misspelt `dryRun` would overwrite keys. */
export function checkOptions(options: UndoOptions | undefined): void {
  for (const [name, value] of Object.entries(options ?? {})) {
    if (!Object.hasOwn(NAMES, name)) refuse(`undo has no option ${name}`)
    const type = NAMES[name as keyof UndoOptions]
    if (type !== undefined && value !== undefined && (typeof value !== type || value === null))
      refuse(`${name} must be ${name === 'since' ? 'a Date' : `a ${type}`}`)
  }
  const { key, prefix, since, withinMs, revision, untilRevision } = options ?? {}
  if (key === undefined && prefix === undefined) refuse("undo needs a key or a prefix; prefix: '' is every key")
  if ([since, withinMs, revision].filter((one) => one !== undefined).length !== 1)
    refuse('undo needs exactly one of since, withinMs and revision')
  if (withinMs !== undefined && !(withinMs > 0 && withinMs <= Number.MAX_SAFE_INTEGER))
    refuse('withinMs must be above 0, and finite')
  for (const one of [revision, untilRevision])
    if (one !== undefined && !(Number.isSafeInteger(one) && one >= 1))
      refuse(`a revision is an integer from 1, not ${one}`)
}

export async function revisionsOf(
  call: Call,
  options: UndoOptions,
): Promise<Pick<UndoResult, 'revision' | 'untilRevision' | 'revisionBefore'>> {
  const { revisionThen, oldestRevision, oldestMs, newestRevision } = await readBounds(call, options)
  const { revision = revisionThen, untilRevision = newestRevision } = options
  if (revision < oldestRevision) {
    const cause = options.revision === undefined ? 'that time is too early' : `revision ${revision} is compacted`
    const message = `nothing was reverted: ${cause}, and the history reaches back only to revision ${oldestRevision}`
    const hint = 'Choose a later point (`skein status` shows the earliest), or restore a backup into another space.'
    throw new SkeinError({ ...failure('compacted', message, { oldestRevision, oldestMs: oldestMs ?? 0 }), hint })
  }
  if (Math.max(revision, untilRevision) > newestRevision)
    refuse(`revision ${Math.max(revision, untilRevision)} is in the future: the newest revision is ${newestRevision}`)
  if (untilRevision < revision) refuse(`the changes start after revision ${revision}, but end at ${untilRevision}`)
  return { revision, untilRevision, revisionBefore: newestRevision }
}
