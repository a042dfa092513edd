/** The text form of a client key. Its prefix tells it from the cluster key, which no client must send. */
import { plainText, unquoted } from './text-file.ts'

export const CLIENT_KEY_PREFIX = 'skein-client-'

/** Reads a client key as it was saved or pasted. Undefined if the text is none. */
export function clientKeyIn(text: string): string | undefined {
  const key = unquoted(plainText(text).replaceAll(/\s/g, ''))
  return key.startsWith(CLIENT_KEY_PREFIX) && /^[0-9a-f]{64}$/.test(key.slice(CLIENT_KEY_PREFIX.length))
    ? key
    : undefined
}
