/**
 * Translates names of TLS 1.2 cipher suites: users give the standard names, as in Go and etcd, and OpenSSL has names of
 * its own.
 */
import tls from 'node:tls'

/** The suites of TLS 1.3 are always allowed, because all of them are secure. */
const OF_TLS_13 = ['TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256', 'TLS_AES_128_GCM_SHA256'] as const

/** OpenSSL's name of a suite, or undefined if it has none or refuses it. */
export function opensslCipher(name: string): string | undefined {
  const known = tls.getCiphers()
  const own = name
    .replace(/^TLS_/, '')
    .replace('_WITH_', '_')
    .replace(/AES_(128|256)/, 'AES$1')
    .replace('_CBC_', '_')
    .replace('POLY1305_SHA256', 'POLY1305')
    // OpenSSL names a suite with plain RSA key exchange by its cipher alone.
    .replace(/^RSA_/, '')
    .replaceAll('_', '-')
  return name.startsWith('TLS_') && known.includes(own.toLowerCase()) ? own : undefined
}

/** Returns an OpenSSL cipher list for standard cipher suite names. Throws if OpenSSL does not know a suite. */
export function cipherList(names: readonly string[]): string {
  const own = names.map((name) => {
    const cipher = opensslCipher(name)
    if (cipher === undefined) throw new Error(`unknown TLS 1.2 cipher suite ${JSON.stringify(name)}`)
    return cipher
  })
  return [...OF_TLS_13, ...own].join(':')
}
