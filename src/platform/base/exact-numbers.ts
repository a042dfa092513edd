/** Finds numbers in a text that JavaScript would round, such as 64-bit ids. */

/** A double keeps any 15 digits, if the exponent is small. */
const MAY_ROUND = /\d[\d.]{15}|\d[eE][+-]?\d{3}/
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
/** Programs print a double with up to 17 digits, of which the last mean nothing. */
const MAX_PRINTED_DIGITS = 17

/** Without a quantifier, V8 skips ahead by up to its length. */
const LONG_INTEGER = /* @__PURE__ */ new RegExp('\\d'.repeat(16))

const digitsOf = (decimal: string): string =>
  /[1-9](?:\d*[1-9])?/.exec(decimal.replace(/e.*/i, '').replaceAll(/\D/g, ''))?.[0] ?? ''

/** The numbers of a valid JSON text, as they are written. */
export const numbersIn = (json: string): readonly string[] =>
  (json.match(STRING_OR_NUMBER) ?? []).filter((token) => !token.startsWith('"'))

export function isExact(decimal: string): boolean {
  if (!MAY_ROUND.test(decimal)) return true
  const [value, digits] = [Number(decimal), digitsOf(decimal)]
  if (!Number.isFinite(value)) return false
  return digitsOf(String(value)) === digits || (!Number.isInteger(value) && digits.length <= MAX_PRINTED_DIGITS)
}

/** Returns the first number of a valid JSON text that parsing would change. */
export function roundedNumberIn(json: string, matters: (number: string) => boolean = () => true): string | undefined {
  return MAY_ROUND.test(json) ? numbersIn(json).find((number) => !isExact(number) && matters(number)) : undefined
}

/** The same for integers. Every read asks, so its first test is cheaper, and no UUID passes it. */
export function roundedIntegerIn(json: string): string | undefined {
  return LONG_INTEGER.test(json) ? roundedNumberIn(json, (number) => /^-?\d+$/.test(number)) : undefined
}
