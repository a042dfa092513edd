/** What the readers of all formats yield, and how they refuse a row. */
import type { AnyRecord } from '../../../client/index.ts'
import { refuse, SkeinError } from '../../../platform/base/index.ts'

export const FILE_FORMATS = ['jsonl', 'csv', 'sqlite'] as const
export type FileFormat = (typeof FILE_FORMATS)[number]

/** `line` is where the row begins, or in SQLite its rowid. */
export type SourceRow = { readonly line: number; readonly record: AnyRecord }

const UNCHANGED = 'Nothing was imported.'

export function refuseLine(line: number, problem: string, hint = 'Correct the file.'): never {
  return refuse('invalid-request', `line ${line}: ${problem}`, `${hint} ${UNCHANGED}`)
}

/** Adds the line to what `check` refuses. */
export function atLine<T>(line: number, check: () => T): T {
  try {
    return check()
  } catch (error) {
    if (error instanceof SkeinError) refuseLine(line, error.message)
    throw error
  }
}

const MAX_QUOTED_LENGTH = 60

export const quoted = (value: string): string =>
  JSON.stringify(value.length > MAX_QUOTED_LENGTH ? `${value.slice(0, MAX_QUOTED_LENGTH)}…` : value)
