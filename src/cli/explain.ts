/** `skein explain CODE` says what an error or a warning means, and what to do about it. */
import { FAILURES, nearest, WARNINGS, type FailureCode, type WarningCode } from '../platform/base/index.ts'
import { exitCodeFor, EXIT, usage } from './exit.ts'
import { withFlags } from './flag-wording.ts'
import type { Parsed } from './options.ts'
import { paint, type Output } from './output.ts'

const CODES = Object.keys(FAILURES) as FailureCode[]
const WARNING_CODES = Object.keys(WARNINGS) as WarningCode[]

export function explain(parsed: Parsed, output: Output): number {
  const [requested, ...rest] = parsed.positionals
  if (rest.length > 0) usage('skein explain takes one code')
  if (requested === undefined) {
    if (output.json) output.object(CODES.map(codeJson))
    else {
      for (const code of CODES) output.print(`${code.padEnd(22)}  ${FAILURES[code].meaning}`)
      // A script gets one line for each error, and nothing on stderr.
      if (output.terminal) output.progress(`The warnings of the library: ${WARNING_CODES.join(', ')}`)
    }
    return EXIT.ok
  }
  const code = CODES.find((candidate) => candidate === requested.toLowerCase())
  const warning = WARNING_CODES.find((candidate) => candidate.toLowerCase() === requested.toLowerCase())
  if (warning !== undefined) return explainWarning(warning, output)
  if (code === undefined) {
    const suggestion = nearest(requested, CODES) ?? beginningWith(requested) ?? nearest(requested, WARNING_CODES)
    usage(
      `there is no error ${JSON.stringify(requested)}${suggestion === undefined ? '; skein explain lists all' : `; did you mean ${suggestion}?`}`,
    )
  }
  const { meaning, hint, retryable } = FAILURES[code]
  if (output.json) output.object(codeJson(code))
  else {
    output.print(`${paint(output, 'bold', code)}: ${meaning}`)
    output.print(`  What to do: ${withFlags(hint)}`)
    output.print(`  ${retryable ? 'The same request may succeed later.' : 'Do not just repeat the request.'}`)
    output.print(`  Exit code of skein: ${exitCodeFor(code)}`)
  }
  return EXIT.ok
}

function explainWarning(code: WarningCode, output: Output): number {
  const { meaning, hint } = WARNINGS[code]
  if (output.json) output.object({ code, meaning, hint, isWarning: true })
  else {
    output.print(`${paint(output, 'bold', code)}: ${meaning}`)
    output.print(`  What to do: ${hint}`)
    output.print('  This is a warning.')
  }
  return EXIT.ok
}

/** Finds an error code by prefix, ignoring case and punctuation: `nolead` finds `no-leader`. */
function beginningWith(requested: string): string | undefined {
  const letters = (word: string): string => word.toLowerCase().replaceAll(/[^a-z]/g, '')
  const prefix = letters(requested)
  return prefix.length < 4 ? undefined : CODES.find((code) => letters(code).startsWith(prefix))
}

function codeJson(code: FailureCode): Record<string, unknown> {
  const { meaning, hint, retryable } = FAILURES[code]
  return { code, meaning, hint: withFlags(hint), retryable, exitCode: exitCodeFor(code) }
}
