/** The TLS and mTLS options of `skein server`. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { resolve } from 'node:path'
import type { ServerOptions } from '../../cluster/member/index.ts'
import type { TlsOptions } from '../../platform/world/index.ts'
import { readPemFile } from '../option-files.ts'
import { refuse, usage } from '../exit.ts'
import { flag, option, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import { opensslCipher } from '../../platform/world/node/index.ts'

const CLIENT_NAMES = { hosts: 'client-cert-allowed-hostname', common: 'client-cert-allowed-cn' } as const
const PEER_NAMES = { hosts: 'peer-cert-allowed-hostname', common: 'peer-cert-allowed-cn' } as const

export const TLS_OPTIONS: OptionSpecs = {
  'tls-cert': option(
    'FILE',
    'server certificate, which enables TLS; all TLS files are reloaded when they change (default: no TLS)',
  ),
  'tls-key': option('FILE', 'private key (required with --tls-cert)'),
  'tls-ca': option(
    'FILE',
    'CA certificate for verifying members and, with --client-cert-auth, clients (default: none)',
  ),
  'client-cert-auth': flag('mTLS: require clients and members to present a certificate signed by --tls-ca'),
  'tls-min-version': option('VERSION', 'minimum TLS version: TLS1.2 or TLS1.3 (default TLS1.2)'),
  'cipher-suites': option(
    'NAME,…',
    'allowed TLS 1.2 cipher suites, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 (default: those of Node.js)',
  ),
  'tls-crl': option('FILE', 'certificate revocation lists (default: none)'),
  [CLIENT_NAMES.hosts]: option('HOST,…', 'allowed host names in client certificates (default: any)'),
  [CLIENT_NAMES.common]: option(
    'NAME,…',
    'allowed common names in client certificates; matching either list is enough (default: any)',
  ),
  [PEER_NAMES.hosts]: option('HOST,…', 'allowed host names in member certificates (default: any)'),
  [PEER_NAMES.common]: option(
    'NAME,…',
    'allowed common names in member certificates; matching either list is enough (default: any)',
  ),
}

/** OID of extendedKeyUsage's clientAuth (RFC 5280 section 4.2.1.12). */
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'

/**
 * Builds the server's TLS options. `hasOthers` is true if it may have peers, to which it presents its certificate as a
 * client.
 */
export function tlsOf(
  parsed: Parsed,
  { hasOthers }: { readonly hasOthers: boolean },
): Pick<ServerOptions, 'tls' | 'peerTls'> {
  const requiresClientCertificates = parsed.flag('client-cert-auth')
  for (const name of ['tls-crl', ...Object.values(CLIENT_NAMES), ...Object.values(PEER_NAMES)]) {
    if (parsed.text(name) !== undefined && !requiresClientCertificates)
      usage(`--${name} needs --client-cert-auth, which makes clients and members show certificates`)
  }
  const paths = filesOf(parsed)
  if (requiresClientCertificates && paths?.ca === undefined)
    usage('--client-cert-auth needs --tls-cert, --tls-key and --tls-ca')
  if (paths === undefined) {
    warnIfGiven(parsed, ['tls-ca'], 'without --tls-cert and --tls-key')
    const name = ['tls-min-version', 'cipher-suites'].find((candidate) => parsed.text(candidate) !== undefined)
    return name === undefined ? {} : usage(`--${name} needs TLS: add --tls-cert and --tls-key`)
  }
  checkPair(parsed, requiresClientCertificates && hasOthers)
  const shared: TlsOptions = {
    files: paths,
    ...(requiresClientCertificates && { requestClientCert: true }),
    ...protocolOf(parsed),
  }
  return {
    tls: { ...shared, ...allowed(parsed, CLIENT_NAMES) },
    peerTls: { ...shared, ...allowed(parsed, PEER_NAMES) },
  }
}

/**
 * Returns the paths of the TLS files rather than their contents, because the server reloads renewed files. Each file is
 * read once here, so that an error can name the option whose file is unreadable.
 */
function filesOf(parsed: Parsed): TlsOptions['files'] {
  const path = (part: 'cert' | 'key' | 'ca' | 'crl'): string | undefined => {
    const option = parsed.text(`tls-${part}`)
    if (option === undefined) return undefined
    readPemFile(part, option, `--tls-${part}`)
    return resolve(option)
  }
  if ((parsed.text('tls-cert') === undefined) !== (parsed.text('tls-key') === undefined))
    usage('--tls-cert and --tls-key must be given together')
  const [cert, key, ca, crl] = [path('cert'), path('key'), path('ca'), path('crl')]
  if (cert === undefined || key === undefined) return undefined
  return { cert, key, ...(ca !== undefined && { ca }), ...(crl !== undefined && { crl }) }
}

function protocolOf(parsed: Parsed): Pick<TlsOptions, 'minVersion' | 'cipherSuites'> {
  const version = parsed.text('tls-min-version') ?? 'TLS1.2'
  if (version !== 'TLS1.2' && version !== 'TLS1.3')
    usage(`--tls-min-version must be TLS1.2 or TLS1.3, not ${JSON.stringify(version)}`)
  const suites = parsed
    .text('cipher-suites')
    ?.split(',')
    .map((item) => item.trim())
  const unknown = suites?.find((name) => opensslCipher(name) === undefined)
  if (unknown !== undefined)
    usage(
      `--cipher-suites has ${JSON.stringify(unknown)}, which is not a suite for TLS 1.2 on this machine; those of TLS 1.3 cannot be chosen`,
    )
  if (suites !== undefined && version === 'TLS1.3')
    usage('--cipher-suites only affects TLS 1.2, which --tls-min-version TLS1.3 turns off')
  return { minVersion: version === 'TLS1.3' ? 'TLSv1.3' : 'TLSv1.2', ...(suites && { cipherSuites: suites }) }
}

function allowed(
  parsed: Parsed,
  names: typeof CLIENT_NAMES | typeof PEER_NAMES,
): Pick<TlsOptions, 'allowedHostNames' | 'allowedCommonNames'> {
  const list = (name: string): readonly string[] | undefined => {
    const items = parsed
      .text(name)
      ?.split(',')
      .map((item) => item.trim())
    return items?.includes('') ? usage(`--${name} must be names with commas between them, but one is empty`) : items
  }
  const [hosts, common] = [list(names.hosts), list(names.common)]
  return { ...(hosts && { allowedHostNames: hosts }), ...(common && { allowedCommonNames: common }) }
}

/** Validates the certificate and key early, because later TLS errors would not name the file. */
function checkPair(parsed: Parsed, isPeerCertificate: boolean): void {
  const read = (part: 'cert' | 'key'): string =>
    readPemFile(part, parsed.text(`tls-${part}`) as string, `--tls-${part}`)
  const certificate = new X509Certificate(read('cert'))
  const privateKey = createPrivateKey(read('key'))
  if (!certificate.checkPrivateKey(privateKey)) {
    const message = `${parsed.text('tls-key')} is not the key of ${parsed.text('tls-cert')}`
    refuse('invalid-request', message, 'Name the key that belongs to this certificate.')
  }
  // Node.js returns undefined for a certificate without extendedKeyUsage, although its types say string[].
  const usages = certificate.keyUsage as readonly string[] | undefined
  if (isPeerCertificate && usages?.includes(CLIENT_AUTH) === false) {
    const message = `${parsed.text('tls-cert')} is only for servers, but members also show it as clients of each other`
    refuse(
      'invalid-request',
      message,
      'Issue it with extendedKeyUsage=serverAuth,clientAuth, or without extendedKeyUsage.',
    )
  }
}
