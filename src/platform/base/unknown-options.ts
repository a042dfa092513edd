/** Detects unknown options at run time, for callers without type checking. */
import { nearest } from './strings.ts'

/** A record of all option names, so that omitting one is a compile error. */
export type OptionNames<Options> = { readonly [Name in keyof Required<Options>]: true }

/** Maps our option names to the lower-cased names that other libraries use for them. */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  ttlSeconds: ['ex', 'expire', 'expires', 'expiresin', 'expiration', 'expiry', 'lifetime', 'maxage', 'px'],
  timeoutMs: ['deadline', 'maxwait', 'waitms'],
  signal: ['abort', 'abortcontroller', 'abortsignal', 'controller'],
  attempts: ['maxattempts', 'maxretries', 'retries', 'tries'],
  delayMs: ['after', 'runafter', 'wait'],
  at: ['date', 'runat', 'when'],
  id: ['jobid', 'key'],
  after: ['from', 'since', 'startrevision'],
  startRevision: ['from', 'revision', 'since'],
  concurrency: ['parallel', 'workers'],
  cron: ['expression', 'pattern'],
  zone: ['timezone', 'tz'],
  windowMs: ['duration', 'interval', 'per'],
  limit: ['count', 'max', 'points', 'tokens'],
  previous: ['prevkv', 'returnprevious'],
  prevKv: ['previous', 'returnprevious'],
  endpoints: ['addresses', 'hosts', 'servers', 'url', 'urls'],
  dataDirectory: ['datadir', 'dir', 'directory', 'path'],
}

/** Old option names, which still work but are never suggested. */
const DEPRECATED: ReadonlySet<string> = new Set(['copies', 'cuts'])

/** Returns an error message for the first unknown option passed to `functionName`, or undefined. */
export function unknownOption(functionName: string, options: unknown, names: readonly string[]): string | undefined {
  if (typeof options !== 'object' || options === null) return undefined
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown === undefined) return undefined
  const current = names.filter((name) => !DEPRECATED.has(name))
  const suggestion = suggestOption(unknown, current)
  const hint = suggestion === undefined ? `the options are ${current.join(', ')}` : `did you mean ${suggestion}?`
  return `${functionName} has no option ${JSON.stringify(unknown)}; ${hint}`
}

function suggestOption(unknown: string, names: readonly string[]): string | undefined {
  const word = unknown.toLowerCase()
  /** Strips the unit suffix, so that `ttl`, `ttlMs` and `ttlSeconds` match. */
  const withoutUnit = (name: string): string => name.replace(/(Ms|Seconds)$/, '').toLowerCase()
  const matches = (name: string): boolean =>
    withoutUnit(name) === withoutUnit(unknown) || SYNONYMS[name]?.includes(word) === true
  return names.find(matches) ?? nearest(unknown, names)
}
