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
  replicas: ['copies'],
  splits: ['cuts'],
  endpoints: ['addresses', 'hosts', 'servers', 'url', 'urls'],
  dataDirectory: ['datadir', 'dir', 'directory', 'path'],
}

/** A value that is passed as options by mistake can have any number of fields. */
const MAX_NAMED = 10

/** Returns an error message for the unknown options passed to `functionName`, or undefined. */
export function unknownOption(functionName: string, options: unknown, names: readonly string[]): string | undefined {
  if (typeof options !== 'object' || options === null) return undefined
  const unknown = Object.keys(options).filter((name) => !names.includes(name))
  if (unknown.length === 0) return undefined
  const named = unknown.slice(0, MAX_NAMED)
  const suggestions = named.flatMap((name) => suggestOption(name, names) ?? [])
  const hints = [
    ...(suggestions.length < named.length ? [`the options are ${names.join(', ')}`] : []),
    ...(suggestions.length > 0 ? [`did you mean ${suggestions.join(', ')}?`] : []),
  ]
  const others = unknown.length > named.length ? ` or ${unknown.length - named.length} others` : ''
  return `${functionName} has no option ${named.map((name) => JSON.stringify(name)).join(', ')}${others}; ${hints.join('; ')}`
}

function suggestOption(unknown: string, names: readonly string[]): string | undefined {
  const word = unknown.toLowerCase()
  /** Strips the unit suffix, so that `ttl`, `ttlMs` and `ttlSeconds` match. */
  const withoutUnit = (name: string): string => name.replace(/(Ms|Seconds)$/, '').toLowerCase()
  const matches = (name: string): boolean =>
    withoutUnit(name) === withoutUnit(unknown) || SYNONYMS[name]?.includes(word) === true
  return names.find(matches) ?? nearest(unknown, names)
}
