/** Runs test steps in order. A journal of the steps that passed lets an interrupted run resume. */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

export type Step = { readonly name: string; readonly run: () => boolean }

export type Journal = {
  readonly file: string
  /** Describes the code under test. A resumed run reports it, because the code may have changed since. */
  readonly revision: string
}

/** Returns the names of the steps that failed. A failure does not stop later steps, so one run reports everything. */
export function runSteps(steps: readonly Step[], log: (line: string) => void, journal?: Journal): readonly string[] {
  const passedAt = journal === undefined ? {} : readJournal(journal.file)
  const failed: string[] = []
  const summary: string[] = []
  for (const { name, run } of steps) {
    if (passedAt[name] !== undefined) {
      summary.push(`${name}: passed in an earlier run, at ${passedAt[name]}`)
      continue
    }
    log(`step: ${name}`)
    const beganMs = performance.now()
    const passed = run()
    summary.push(`${name}: ${passed ? 'passed' : 'FAILED'} in ${Math.round((performance.now() - beganMs) / 1000)} s`)
    if (!passed) failed.push(name)
    else if (journal !== undefined) {
      passedAt[name] = journal.revision
      writeJournal(journal.file, passedAt)
    }
  }
  for (const line of summary) log(line)
  if (journal !== undefined && failed.length === 0) rmSync(journal.file, { force: true })
  return failed
}

function readJournal(file: string): Record<string, string> {
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Record<string, string>) : {}
}

function writeJournal(file: string, passedAt: Readonly<Record<string, string>>): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(`${file}.new`, JSON.stringify(passedAt))
  renameSync(`${file}.new`, file)
}
