/** Reads and writes reproducers: JSON files with the seed, faults and workload needed to replay a simulation. */
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { failure, fileText, SkeinError } from '../../platform/base/index.ts'
import { formatReproducer, parseReproducer, type Reproducer } from '../../lab/index.ts'
import { refuse } from '../exit.ts'
import { inOneLine } from '../printable.ts'
import { unwritable } from '../../ops/node/index.ts'

/** Size limit for a reproducer file. Even a run with thousands of faults is smaller. */
const MAX_FILE_BYTES = 64 * 1024 * 1024

/** Writes a reproducer to `SCENARIO-SEED.json` in `directory`, which is created if missing, and returns the path. */
export function saveReproducer(run: Reproducer, directory: string): string {
  const path = join(directory, `${run.scenario}-${run.given.seed}.json`)
  writeRun(run, path)
  return path
}

/** Writes a reproducer file. Throws `disk-full` or `permission-denied` if it cannot be written. */
export function writeRun(run: Reproducer, path: string): void {
  try {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, formatReproducer(run))
  } catch (error) {
    unwritable(path, error)
  }
}

/**
 * Reads a reproducer file. Throws `not-found`, `permission-denied` or `invalid-request` if it cannot be read, and
 * `version-mismatch` if another build recorded it, unless `anyway` is set.
 */
export function readRun(path: string, build: string, anyway: boolean): Reproducer {
  const parsed = parseReproducer(textOf(path, MAX_FILE_BYTES))
  if (!parsed.ok) {
    const { code, message } = parsed.error
    const hint = 'Name a complete file that `skein lab run` or `skein lab shrink` has written.'
    throw new SkeinError({ ...failure(code, `${path}: ${inOneLine(message)}`), hint })
  }
  const run = parsed.value
  if (run.build === build || anyway) return run
  return refuse(
    'version-mismatch',
    `${path} was recorded by build ${inOneLine(run.build)}, but this is ${build}, which may run it differently`,
    'Use that build, or add --anyway.',
  )
}

/** Throws not-found, permission-denied, or request-too-large if the file has more than `maxBytes`. */
export function textOf(path: string, maxBytes: number = Number.POSITIVE_INFINITY): string {
  try {
    if (statSync(path).size <= maxBytes) return fileText(readFileSync(path), path)
  } catch (error) {
    if (error instanceof SkeinError) throw error
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') refuse('not-found', `there is no file ${path}`)
    refuse('permission-denied', `${path} cannot be read: ${message}`)
  }
  return refuse('request-too-large', `${path} has more than ${maxBytes} bytes, and no recorded run is that large`)
}
