/**
 * Hints for TLS errors. Dialers and listeners word each cause identically, so the CLI, the client, members and `skein
 * doctor` all give the same advice.
 */

/** Causes of TLS failures, worded about the dialled server. Messages about a client or peer certificate say "shows". */
export const TLS_CAUSES = {
  expired: 'its TLS certificate has expired',
  notYetValid: 'its TLS certificate is not valid yet',
  otherNames: 'its TLS certificate is for other names than this address',
  notTrusted: 'its TLS certificate is not trusted',
  refusesOurs: 'it does not accept the TLS certificate of this side, or wants one',
  noVersion: 'it has no version or cipher suite of TLS in common with this side',
  speaksNoTls: 'it speaks no TLS',
  speaksTls: 'it speaks TLS, and this side does not',
} as const

const SHOW =
  'Present a certificate that the servers accept: --tls-cert FILE --tls-key FILE, or the options `cert` and `key` of `tls`.'
const CLOCK = 'If it is valid, correct the clock of'

/** Patterns of TLS error messages, with their hints. The first match wins. */
const HINTS: readonly (readonly [words: string | RegExp, hint: string])[] = [
  [
    TLS_CAUSES.expired,
    `Renew the certificate of that server: once its files are replaced, new connections use it. ${CLOCK} this machine.`,
  ],
  [TLS_CAUSES.notYetValid, 'Correct the clock of this machine, or of the one that has issued the certificate.'],
  [
    TLS_CAUSES.otherNames,
    'Use a name or an address from the subjectAltName of its certificate, or add this one to the certificate.',
  ],
  [
    TLS_CAUSES.notTrusted,
    'Give the CA that signed the servers’ certificates: --tls-ca ca.pem or SKEIN_TLS_CA, or the option `ca` of `tls`.',
  ],
  [TLS_CAUSES.refusesOurs, SHOW],
  [TLS_CAUSES.noVersion, 'Compare --tls-min-version and --cipher-suites of the server with what this side knows.'],
  [
    TLS_CAUSES.speaksNoTls,
    'Leave out --tls-ca, --tls-cert and SKEIN_TLS_CA, or the option `tls`. Or give the server a certificate: --tls-cert, --tls-key.',
  ],
  [
    TLS_CAUSES.speaksTls,
    'Give the CA that signed its certificate: --tls-ca ca.pem or SKEIN_TLS_CA, or the option `ca` of `tls`.',
  ],
  [/server there shows .* was revoked/, 'Issue a new certificate for that server, and replace its files.'],
  ['shows no certificate', SHOW],
  [/shows certificate .* has expired/, `Renew that certificate. ${CLOCK} the server.`],
  [
    /shows certificate .* is not valid yet/,
    'Correct the clock of the server, or of the machine that has issued the certificate.',
  ],
  [/shows certificate .* for servers only/, 'Issue one whose extendedKeyUsage has clientAuth too, or one without it.'],
  [
    /shows certificate .* (?:unknown authority|signed by itself)/,
    'Present a certificate that was issued by a CA in the --tls-ca of the server.',
  ],
  [/shows certificate .* was revoked/, 'Issue a new certificate, and present that one.'],
  [
    /shows certificate .* none of the allowed names/,
    'Present a certificate with one of the names that the server allows, or start the server with this name among them.',
  ],
]

/** Returns the hint for a TLS error message, or undefined for other messages. */
export function tlsHintFor(message: string): string | undefined {
  return HINTS.find(([words]) => (typeof words === 'string' ? message.includes(words) : words.test(message)))?.[1]
}

/** Replaces a failure's hint with a specific one if its cause is TLS. */
export function withTlsHint<T extends { readonly message: string; readonly hint: string }>(original: T): T {
  const hint = tlsHintFor(original.message)
  return hint === undefined ? original : { ...original, hint }
}
