/** Turns Node.js's system errors into failures whose messages say what was tried, on what, and what went wrong. */
import {
  failure,
  messageOf,
  TLS_CAUSES,
  type Failure,
  type FailureCode,
  withTlsHint,
  PHRASE,
} from '../../base/index.ts'

/** Returns the name of a system error, such as `ENOSPC`, or `UNKNOWN`. */
export function errnoOf(error: unknown): string {
  const code = (error as NodeJS.ErrnoException | null)?.code
  return typeof code === 'string' ? code : 'UNKNOWN'
}

function diskCode(errno: string): FailureCode {
  switch (errno) {
    case 'ENOSPC':
    case 'EDQUOT':
      return 'disk-full'
    case 'ENOENT':
    case 'ENOTDIR':
      return 'not-found'
    case 'EEXIST':
      return 'already-exists'
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
      return 'permission-denied'
    default:
      return 'disk-failed'
  }
}

/** Matches the system call and path that Node.js appends to error messages. Skein's messages already name both. */
const REPEATED = /, \w+ '[^]*'$/

export function diskFailure(operation: string, path: string, error: unknown): Failure {
  const errno = errnoOf(error)
  const why = messageOf(error).replace(REPEATED, '')
  return failure(diskCode(errno), `${operation} of ${path} failed: ${why}`, { operation, path, errno })
}

/** Describes a failed sync. Never `disk-full`, which is retryable: after a failed sync the disk state is unknown. */
export function syncFailure(operation: string, path: string, error: unknown): Failure {
  const description = diskFailure(operation, path, error)
  return description.code === 'disk-full'
    ? failure('disk-failed', description.message, description.details)
    : description
}

/** Says why a server cannot listen on an address. */
export function listenFailure(address: string, error: unknown): Failure {
  const errno = errnoOf(error)
  const details = { address, errno }
  switch (errno) {
    case 'EADDRINUSE':
      return failure('address-in-use', `cannot listen on ${address}: the address is already in use`, details)
    case 'EACCES':
    case 'EPERM':
      return failure('permission-denied', `cannot listen on ${address}: permission denied`, details)
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return failure('invalid-request', `cannot listen on ${address}: this machine has no such address`, details)
    default:
      return failure('invalid-request', `cannot listen on ${address}: ${messageOf(error)}`, details)
  }
}

/** Describes the cause of a TLS error, or returns undefined for other errors. */
export function tlsProblem(error: unknown): string | undefined {
  const errno = errnoOf(error)
  if (errno === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const { cert } = error as { readonly cert?: { readonly subjectaltname?: string } }
    return `${TLS_CAUSES.otherNames}${cert?.subjectaltname === undefined ? '' : ` (${cert.subjectaltname})`}`
  }
  if (errno === 'CERT_HAS_EXPIRED') return TLS_CAUSES.expired
  if (errno === 'CERT_NOT_YET_VALID') return TLS_CAUSES.notYetValid
  if (errno === 'EPROTO' || errno.startsWith('ERR_SSL_')) {
    // Some versions of Node.js name the cause of a TLS error only in its message.
    const description = `${errno} ${messageOf(error)}`.toUpperCase().replaceAll(' ', '_')
    // A plaintext reply starts with letters, which OpenSSL parses as a version number.
    if (/WRONG_VERSION_NUMBER|HTTP_REQUEST|PACKET_LENGTH_TOO_LONG/.test(description)) return TLS_CAUSES.speaksNoTls
    if (/ALERT.*(?:CERTIFICATE|UNKNOWN_CA)/.test(description)) return `${TLS_CAUSES.refusesOurs} (${errno})`
    if (/PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL|NO_SHARED_CIPHER|ALERT_HANDSHAKE_FAILURE/.test(description))
      return `${TLS_CAUSES.noVersion} (${errno})`
    return `the TLS handshake failed (${errno})`
  }
  return /CERT|ISSUER|SIGNATURE|CRL/.test(errno) ? `${TLS_CAUSES.notTrusted} (${errno})` : undefined
}

/** Says why no connection could be made. */
export function dialFailure(address: string, error: unknown): Failure {
  const errno = errnoOf(error)
  const why =
    errno === 'ECONNREFUSED'
      ? PHRASE.nothingListens
      : errno === 'ENOTFOUND' || errno === 'EAI_AGAIN'
        ? 'the name cannot be resolved'
        : (tlsProblem(error) ?? messageOf(error))
  return withTlsHint(failure('unreachable', `cannot connect to ${address}: ${why}`, { address, errno }))
}

/** Says why an open connection ended unexpectedly. */
export function connectionFailure(address: string, error: unknown): Failure {
  const errno = errnoOf(error)
  const why =
    errno === 'ECONNRESET' || errno === 'EPIPE' ? 'connection reset by peer' : (tlsProblem(error) ?? messageOf(error))
  return withTlsHint(failure('connection-lost', `connection with ${address} ended: ${why}`, { address, errno }))
}
