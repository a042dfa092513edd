/** `skein explain CODE` says what an error means, and what to do about it. */
import { FAILURES, nearest, type FailureCode } from '../platform/base/index.ts'
import { exitCodeFor, EXIT, usage } from './exit.ts'
import { withFlags } from './flag-wording.ts'
import type { Parsed } from './options.ts'
import { paint, type Output } from './output.ts'

const CODES = Object.keys(FAILURES) as FailureCode[]

export function explain(parsed: Parsed, output: Output): number {
  const [asked, ...rest] = parsed.positionals
  if (rest.length > 0) usage('skein explain takes one code')
  if (asked === undefined) {
    if (output.json) output.object(CODES.map(plain))
    else for (const code of CODES) output.print(`${code.padEnd(22)}  ${FAILURES[code].meaning}`)
    return EXIT.ok
  }
  const code = CODES.find((one) => one === asked.toLowerCase())
  if (code === undefined) {
    const near = nearest(asked, CODES) ?? beginningWith(asked)
    usage(
      `there is no error ${JSON.stringify(asked)}${near === undefined ? '; skein explain lists all' : `; did you mean ${near}?`}`,
    )
  }
  const { meaning, hint, retryable } = FAILURES[code]
  if (output.json) output.object(plain(code))
  else {
    output.print(`${paint(output, 'bold', code)}: ${meaning}`)
    output.print(`  What to do: ${withFlags(hint)}`)
    output.print(`  ${retryable ? 'The same request may succeed later.' : 'Do not just repeat the request.'}`)
    output.print(`  Exit code of skein: ${exitCodeFor(code)}`)
  }
  return EXIT.ok
}

/** Finds an error code by prefix, ignoring case and punctuation: `nolead` finds `no-leader`. */
function beginningWith(asked: string): string | undefined {
  const letters = (word: string): string => word.toLowerCase().replaceAll(/[^a-z]/g, '')
  const wanted = letters(asked)
  return wanted.length < 4 ? undefined : CODES.find((code) => letters(code).startsWith(wanted))
}

function plain(code: FailureCode): Record<string, unknown> {
  const { meaning, hint, retryable } = FAILURES[code]
  return { code, meaning, hint: withFlags(hint), retryable, exitCode: exitCodeFor(code) }
}
