/** Parses values as Go's `flag` package does, which etcd uses. Each function returns undefined where Go fails. */

const TRUE: readonly string[] = ['1', 't', 'T', 'true', 'True', 'TRUE']
const FALSE: readonly string[] = ['0', 'f', 'F', 'false', 'False', 'FALSE']

/** Parses a boolean as Go's `strconv.ParseBool` does. */
export function goBool(text: string): boolean | undefined {
  if (TRUE.includes(text)) return true
  return FALSE.includes(text) ? false : undefined
}

const INTEGER = /^([+-]?)(0x(?:_?[\da-f])+|0b(?:_?[01])+|0o(?:_?[0-7])+|0(?:_?[0-7])*|[1-9](?:_?\d)*)$/i

/** Parses an integer as Go's `strconv.ParseInt(text, 0, 64)` does: a leading zero means octal. */
export function goInt(text: string): bigint | undefined {
  const [, sign, digits] = INTEGER.exec(text) ?? []
  if (digits === undefined) return undefined
  const size = BigInt(digits.replaceAll('_', '').replace(/^0(?=\d)/, '0o'))
  const value = sign === '-' ? -size : size
  return BigInt.asIntN(64, value) === value ? value : undefined
}

const UNITS_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  '\u00B5s': 1e-3,
  '\u03BCs': 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
}
const TERM = String.raw`(\d+(?:\.\d*)?|\.\d+)(${Object.keys(UNITS_MS).join('|')})`
/** A Go duration is an int64 of nanoseconds. */
const MAX_DURATION_MS = 2 ** 63 / 1e6

/** Parses a duration as Go's `time.ParseDuration` does, and returns milliseconds. */
export function goDurationMs(text: string): number | undefined {
  if (!new RegExp(`^[+-]?(?:0|(?:${TERM})+)$`).test(text)) return undefined
  let sumMs = 0
  for (const [, count, unit = ''] of text.matchAll(new RegExp(TERM, 'g')))
    sumMs += Number(count) * (UNITS_MS[unit] ?? 0)
  if (sumMs >= MAX_DURATION_MS) return undefined
  return text.startsWith('-') && sumMs > 0 ? -sumMs : sumMs
}
