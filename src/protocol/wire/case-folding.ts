/** The second edition of `lower`: case folding and composition, which must be the same in every runtime and for ever. */
import { invariant } from '../../platform/base/index.ts'
import { CASE_LENGTHS, CASE_SHIFTS, CASE_STARTS, CASE_STEPS, COMPOSABLE } from './fold-table.ts'
import { lastAtMost } from './words.ts'

const ASCII = /^[^\x80-\uffff]*$/
const CAPITAL_OR_OTHER = /[A-Z\x80-\u{10ffff}]/gu
/** Ordering a run of marks takes quadratic time, so a long run is split: before an ASCII character, if it has one. */
const COMPOSABLE_RUN = /* @__PURE__ */ new RegExp(
  `[ -~${COMPOSABLE}]{1,256}(?![${COMPOSABLE}])|[ -~${COMPOSABLE}]{1,256}`,
  'g',
)

export function compose(text: string): string {
  invariant('e\u0301'.normalize() === '\xe9', 'runtime-normalizes-text')
  return text.replace(COMPOSABLE_RUN, (run) => run.normalize())
}

/** Equal for texts that differ only in case, or in how their accents are encoded. */
export function foldCase(text: string): string {
  if (ASCII.test(text)) return text.toLowerCase()
  // Some letters compose only in lower case.
  return compose(compose(text).replace(CAPITAL_OR_OTHER, foldCharacter))
}

function foldCharacter(character: string): string {
  const code = character.codePointAt(0) as number
  if (code < 0x80) return character.toLowerCase()
  const run = lastAtMost(CASE_STARTS, code)
  const offset = code - (CASE_STARTS[run] as number)
  const isFolded = offset >= 0 && offset < (CASE_LENGTHS[run] as number) && offset % Number(CASE_STEPS[run]) === 0
  return isFolded ? String.fromCodePoint(code + (CASE_SHIFTS[run] as number)) : character
}
