/** `skein lab show`: renders a recorded run as an HTML trace viewer. */
import { writeFileSync } from 'node:fs'
import type { Span } from '../../lab/index.ts'
import { buildOf } from './build-id.ts'
import { EXIT, usage } from '../exit.ts'
import { rerun } from './rerun.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { readRun } from './reproducer-file.ts'
import { unwritable } from '../../ops/node/index.ts'

/** Exits with 1 if the replayed simulation hangs or crashes, because it then leaves no trace to render. */
export async function labShow(parsed: Parsed, output: Output): Promise<number> {
  const [, path, ...rest] = parsed.positionals
  if (path === undefined || rest.length > 0) usage(`usage: ${commandName()} lab show FILE [--out FILE]`)
  const recorded = readRun(path, buildOf(), parsed.flag('anyway'))
  const isLog = parsed.flag('shiviz')
  const out = parsed.text('out') ?? (isLog ? path.replace(/(?:\.json)?$/, '.shiviz.log') : pagePath(path))
  const span = spanOf(parsed)
  const { problems, traceHash, trace } = await rerun(
    recorded,
    { traceFormat: isLog ? span : 'page', about: recorded.problem },
    parsed,
    output,
  )
  if (trace === undefined) {
    const [reason = ''] = problems
    if (output.json) output.object({ file: undefined, problems })
    else output.print(`nothing to show: the run did not finish\n  ${reason}`)
    return EXIT.refused
  }
  writeTrace(trace, out)
  if (isLog) warnIfTooLong(trace, output)
  if (output.json) output.object({ file: out, problems, traceHash, sameTrace: traceHash === recorded.traceHash })
  else {
    const isFixed = problems.length === 0 && recorded.problem !== ''
    if (isFixed) output.progress('the run no longer fails')
    else if (problems.length > 0 && traceHash !== recorded.traceHash)
      output.progress('the run fails, but not in the way that was recorded')
    output.print(out)
  }
  return EXIT.ok
}

/** Parses `--from` and `--to`, which require `--shiviz`. */
function spanOf(parsed: Parsed): Span {
  const [fromMs, toMs] = ['from', 'to'].map((name) => parsed.durationMs(name, 0, Number.MAX_SAFE_INTEGER))
  if ((fromMs ?? toMs) !== undefined && !parsed.flag('shiviz')) usage('--from and --to can only be used with --shiviz')
  return { fromMs: fromMs ?? 0, toMs: toMs ?? Number.POSITIVE_INFINITY }
}

/**
 * Warn above this many events: the ShiViz visualiser draws 6,000 within seconds, but 60,000 not even within minutes.
 */
const MANY_EVENTS = 10_000

function warnIfTooLong(log: string, output: Output): void {
  const events = log.split('\n').length >> 1
  if (events <= MANY_EVENTS) return
  output.progress(`${events} events are too many for ShiViz: choose a part of the run with --from MS and --to MS`)
}

/** Returns the path of the HTML trace that belongs to a reproducer file: `.json` becomes `.html`. */
export function pagePath(path: string): string {
  return path.replace(/(?:\.json)?$/, '.html')
}

/** Throws disk-full or permission-denied if the file cannot be written. */
export function writeTrace(trace: string, path: string): void {
  try {
    writeFileSync(path, trace)
  } catch (error) {
    unwritable(path, error)
  }
}
