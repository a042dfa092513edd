/** Persists the progress of fault shrinking, so that it resumes after a test timeout. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type FaultPlan, parsePlan } from '../index.ts'

export type ShrinkProgress = {
  /** The smallest failing fault list so far. */
  readonly least: FaultPlan
  /** Hashes of the fault lists that passed. */
  readonly passed: readonly string[]
  readonly runs: number
}

export interface ProgressFile {
  /** Undefined if there is no readable saved progress. */
  read(): ShrinkProgress | undefined
  /** Saves the shrinking progress. Returns false if the file cannot be written. */
  write(notes: ShrinkProgress): boolean
}

/** The saved progress for one failure, keyed by test, check and trace, so that a code change starts afresh. */
export function progressFileFor(failure: readonly (string | number | undefined)[]): ProgressFile {
  const modules = join(process.cwd(), 'node_modules')
  const folder = join(existsSync(modules) ? join(modules, '.cache') : tmpdir(), 'skein-lab')
  const path = join(folder, `${hashOf(failure)}.json`)
  return {
    read() {
      try {
        const { least, passed, runs } = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>
        const plan = parsePlan(least)
        const isSound = plan.ok && Array.isArray(passed) && Number.isSafeInteger(runs)
        return isSound ? { least: plan.value, passed: passed as readonly string[], runs: runs as number } : undefined
      } catch {
        return undefined
      }
    },
    write(notes) {
      try {
        mkdirSync(folder, { recursive: true })
        writeFileSync(path, JSON.stringify(notes))
        return true
      } catch {
        return false
      }
    },
  }
}

export function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16)
}
