/** Validates the peer's TLS certificate against the listener's rules, and explains a rejection. */
import type { X509Certificate } from 'node:crypto'
import { isIP, type Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { CertificateRules } from '../index.ts'
import { isRevoked, type Revocations } from './crl.ts'

/** Explanations of OpenSSL's certificate verification codes. Other codes are shown verbatim. */
const REASONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'has expired',
  CERT_NOT_YET_VALID: 'is not valid yet',
  INVALID_PURPOSE: 'was issued for servers only: its extendedKeyUsage lacks clientAuth',
  UNABLE_TO_GET_ISSUER_CERT: 'was issued by an unknown authority',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'was issued by an unknown authority',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'was issued by an unknown authority',
  SELF_SIGNED_CERT_IN_CHAIN: 'was issued by an unknown authority',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'is signed by itself, and no authority of this server',
}

const CERTIFICATE = Symbol('peer certificate')

/** Cached, because some versions of Node.js return the issuers only from the first call. */
export function peerCertificateOf(socket: TLSSocket): X509Certificate | undefined {
  const cache: TLSSocket & { [CERTIFICATE]?: X509Certificate | undefined } = socket
  cache[CERTIFICATE] ??= socket.getPeerX509Certificate()
  return cache[CERTIFICATE]
}

export function certificateProblem(
  socket: Socket,
  rules: CertificateRules,
  revocations: Revocations,
): string | undefined {
  const { allowedCommonNames, allowedHostNames, serverHost } = rules
  const hasNames = allowedCommonNames !== undefined || allowedHostNames !== undefined
  const isRequired = requiresCertificate(rules)
  if (!isRequired && revocations.serials.size === 0) return undefined
  if (!('getPeerX509Certificate' in socket)) return WITHOUT_TLS
  const { authorized, authorizationError } = socket as TLSSocket
  const certificate = peerCertificateOf(socket as TLSSocket)
  if (certificate === undefined) return isRequired ? 'shows no certificate' : undefined
  const description = `certificate ${JSON.stringify(commonNameOf(certificate))} (serial ${certificate.serialNumber})`
  // Despite its declared type Error, `authorizationError` is the name of an OpenSSL verification code.
  const code = String(authorizationError)
  if (!authorized) return `shows ${description}, which ${REASONS[code] ?? `is not valid (${code})`}`
  if (isRevoked(certificate, revocations)) return `shows ${description}, which was revoked`
  if (serverHost !== undefined && !isOfServer(certificate, serverHost))
    return `shows ${description}, which is not that of a server at ${serverHost}`
  const isAllowed =
    !hasNames ||
    allowedCommonNames?.includes(commonNameOf(certificate)) === true ||
    allowedHostNames?.some((name) => isFor(certificate, name)) === true
  return isAllowed ? undefined : `shows ${description}, which has none of the allowed names`
}

/** OID of extendedKeyUsage's serverAuth (RFC 5280 section 4.2.1.12). */
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'

function isOfServer(certificate: X509Certificate, host: string): boolean {
  // Node.js returns undefined for a certificate without extendedKeyUsage, although its types say string[].
  const usages = certificate.keyUsage as readonly string[] | undefined
  return usages?.includes(SERVER_AUTH) !== false && isFor(certificate, host)
}

/** Returns the certificate's common name, or '' if it has none or several, so that it identifies no user. */
function commonNameOf(certificate: X509Certificate): string {
  const { CN } = certificate.toLegacyObject().subject as { readonly CN?: unknown }
  return typeof CN === 'string' ? CN : ''
}

/**
 * Whether a subjectAltName matches the host. The common name is ignored, as a user's certificate may have a host-like
 * one.
 */
function isFor(certificate: X509Certificate, name: string): boolean {
  const found =
    isIP(name) === 0
      ? certificate.checkHost(name, { subject: 'never', partialWildcards: false })
      : certificate.checkIP(name)
  return found !== undefined
}

export const WITHOUT_TLS = 'does not speak TLS'

export function requiresCertificate(rules: CertificateRules): boolean {
  const { requestClientCert, allowedCommonNames, allowedHostNames, serverHost } = rules
  return requestClientCert === true || (allowedCommonNames ?? allowedHostNames ?? serverHost) !== undefined
}
