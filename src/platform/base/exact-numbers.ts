/** Finds numbers in a text that JavaScript would round, such as 64-bit ids. */

/** A double keeps any 15 digits, if the exponent is small. */
const MAY_ROUND = /\d[\d.]{15}|\d[eE][+-]?\d{3}/
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
/** Programs print a double with up to 17 digits, of which the last mean nothing. */
const MAX_PRINTED_DIGITS = 17

const digitsOf = (decimal: string): string =>
  decimal
    .replace(/e.*/i, '')
    .replaceAll(/\D/g, '')
    .replaceAll(/^0+|0+$/g, '')

export function isExact(decimal: string): boolean {
  if (!MAY_ROUND.test(decimal)) return true
  const [value, digits] = [Number(decimal), digitsOf(decimal)]
  if (!Number.isFinite(value)) return false
  return digitsOf(String(value)) === digits || (!Number.isInteger(value) && digits.length <= MAX_PRINTED_DIGITS)
}

/** Returns the first number of a valid JSON text that parsing would change. */
export function roundedNumberIn(json: string): string | undefined {
  if (!MAY_ROUND.test(json)) return undefined
  return json.match(STRING_OR_NUMBER)?.find((token) => !token.startsWith('"') && !isExact(token))
}
