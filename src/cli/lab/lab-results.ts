/**
 * Result files of `skein lab run`: one JSON line per simulation, appended as it finishes so that an interrupted
 * campaign can resume. Files from several machines can be merged.
 */
import { appendFileSync, lstatSync } from 'node:fs'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { refuse } from '../exit.ts'
import { inOrder, isOutcome, runKey, type Campaign, type FailedSeed } from './lab-campaign.ts'
import type { Outcome } from './lab-worker.ts'
import { textOf } from './reproducer-file.ts'
import { unwritable } from '../../ops/node/index.ts'

/** The prefix of a result line, which sets it apart from other log lines. */
const MARK = '{"skein-run":1,'

/** A simulation's result with the id (code hash) of the build that ran it: only that build reproduces it exactly. */
type Line = (Outcome | FailedSeed) & { readonly build?: string }

/**
 * Returns a function that appends a simulation's result to `file`. A failed write throws `disk-full` or
 * `permission-denied`.
 */
export function appendResults(file: string, build: string): (result: Outcome | FailedSeed) => void {
  const append = (text: string): void => {
    try {
      appendFileSync(file, text)
    } catch (error) {
      unwritable(file, error, '; then run the same command again, and it resumes where it stopped')
    }
  }
  // An empty append, to fail before any simulation starts if the results file is not writable.
  append('')
  return (result) => append(`${MARK}${JSON.stringify({ build, ...result }).slice(1)}\n`)
}

/**
 * Reads the results that an interrupted campaign saved, or none if `file` is new or a stream. Throws `invalid-request`
 * if it is not a results file, and `version-mismatch` if another build wrote it.
 */
export function resultsSoFar(file: string, build: string): readonly (Outcome | FailedSeed)[] {
  if (!isNonEmptyFile(file)) return []
  const lines = linesIn(file)
  const other = lines.find((line) => line.build !== build)
  if (other === undefined) return lines
  return refuse(
    'version-mismatch',
    `${file} has runs of build ${other.build ?? 'unknown'}, but this is ${build}`,
    'Name a new file, because a campaign can have only one build.',
  )
}

/** True if `file` is a non-empty regular file. Throws if its path cannot be accessed. */
function isNonEmptyFile(file: string): boolean {
  try {
    // Do not follow symlinks: `/dev/stdout` may point to an unrelated file.
    const stats = lstatSync(file, { throwIfNoEntry: false })
    return stats?.isFile() === true && stats.size > 0
  } catch (error) {
    return unwritable(file, error)
  }
}

/**
 * Merges several results files. `build` is undefined if no result has a build id. Throws `not-found`; `invalid-request`
 * if a file has no result or a truncated one; `version-mismatch` if the results come from different builds.
 */
export function readResults(files: readonly string[]): Campaign & { readonly build: string | undefined } {
  const lines = files.flatMap((file) => linesIn(file).map((line) => ({ file, line })))
  const [first] = lines
  const other = lines.find(({ line }) => line.build !== first?.line.build)
  if (first !== undefined && other !== undefined)
    refuse(
      'version-mismatch',
      `${first.file} has runs of build ${first.line.build ?? 'unknown'}, and ${other.file} of ${other.line.build ?? 'unknown'}`,
      'Merge only files of the same build.',
    )
  return { ...merged(lines.map(({ line }) => line)), build: first?.line.build }
}

function merged(results: readonly (Outcome | FailedSeed)[]): Campaign {
  const completed = new Map<string, Outcome>()
  const failures = new Map<string, FailedSeed>()
  let wallMs = 0
  for (const result of results) {
    const name = runKey(result)
    const earlier = completed.get(name)
    if (isOutcome(result)) {
      if (earlier === undefined) {
        completed.set(name, result)
        wallMs += result.wallMs
      } else if (earlier.traceHash !== result.traceHash) {
        const reason = `deterministic: trace ${earlier.traceHash} on one machine, ${result.traceHash} on another`
        failures.set(name, { ...result, problems: [reason] })
      }
    }
    if (result.problems.length > 0 && !failures.has(name)) failures.set(name, result)
  }
  return {
    outcomes: [...completed.values()].sort(inOrder),
    failures: [...failures.values()],
    wallSeconds: wallMs / 1_000,
  }
}

function linesIn(file: string): readonly Line[] {
  const text = textOf(file)
  if (!text.includes(MARK))
    refuse('invalid-request', `${file} has no run in it`, 'Name files that `skein lab run --results` has written.')
  const lines = text.split('\n')
  return lines.flatMap((line, i) => {
    // Parse from the line's last result prefix: a container log's timestamp, or a result torn by a crash or full disk,
    // may precede it.
    const markOffset = line.lastIndexOf(MARK)
    if (markOffset < 0) return []
    const reject = (reason: string): never => {
      throw new SkeinError(failure('invalid-request', `${file}: line ${i + 1} ${reason}`))
    }
    let read: unknown
    try {
      read = JSON.parse(line.slice(markOffset))
    } catch {
      // Tolerate a last line torn by a crash.
      return i === lines.length - 1 ? [] : reject('has an incomplete run')
    }
    const bad = badField(read as Readonly<Record<string, unknown>>)
    return bad === undefined ? [read as Line] : reject(`is not a run: its ${bad} is missing or wrong`)
  })
}

const isNumber = (value: unknown): boolean => typeof value === 'number'
const isText = (value: unknown): boolean => typeof value === 'string'
const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText)
const isCounts = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && Object.values(value).every(isNumber)

type Fields = Readonly<Record<string, (value: unknown) => boolean>>
const COMMON_FIELDS: Fields = { scenario: isText, seed: isNumber, problems: isTexts }
/** Validators for the fields that a result has only if its simulation ran to the end. */
const OUTCOME_FIELDS: Fields = {
  traceHash: isText,
  faults: isCounts,
  probes: isTexts,
  overlaps: (value) => value === undefined || isTexts(value),
  answered: isNumber,
  elections: isNumber,
  events: isNumber,
  simulatedMs: isNumber,
  wallMs: isNumber,
}

/** Validates a parsed result line, and returns the name of its first missing or invalid field. */
function badField(line: Readonly<Record<string, unknown>>): string | undefined {
  const fields = 'events' in line ? { ...COMMON_FIELDS, ...OUTCOME_FIELDS } : COMMON_FIELDS
  return Object.entries(fields).find(([name, isValid]) => !isValid(line[name]))?.[0]
}
