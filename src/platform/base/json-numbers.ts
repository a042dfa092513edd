/** Finds the numbers of a JSON text that `JSON.parse` rounds, such as a 64-bit id that another language has written. */

/** A double keeps any 15 digits. */
const LONG_INTEGER = /\d{16}/
const LONG_DECIMAL = /[\d.]{19}/
/** The most that a writer needs for a double, as with C's `%.17g`. */
const DOUBLE_DIGITS = 17
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

const numbersIn = (json: string): readonly string[] =>
  (json.match(STRING_OR_NUMBER) ?? []).filter((token) => !token.startsWith('"'))

const significantDigits = (number: string): string =>
  /[1-9](?:\d*[1-9])?/.exec(number.replace(/e.*/i, '').replace('.', ''))?.[0] ?? ''

const isRounded = (number: string): boolean => significantDigits(number) !== significantDigits(String(Number(number)))

/** The first integer that would be written back with other digits. */
export function roundedIntegerIn(json: string): string | undefined {
  if (!LONG_INTEGER.test(json)) return undefined
  return numbersIn(json).find((number) => /^-?\d{16,}$/.test(number) && isRounded(number))
}

/** The first decimal of `stored` that has more digits than a double, and that `next` has rounded. */
export function roundedDecimalIn(stored: string, next: () => string): string | undefined {
  if (!LONG_DECIMAL.test(stored)) return undefined
  const long = numbersIn(stored).filter((number) => significantDigits(number).length > DOUBLE_DIGITS)
  const written = new Set(long.length === 0 ? [] : numbersIn(next()))
  return long.find((number) => written.has(String(Number(number))))
}
