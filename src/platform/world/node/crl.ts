/**
 * Parses certificate revocation lists (RFC 5280 section 5.1). OpenSSL is not used because it rejects every certificate
 * once a CRL expires, which would disconnect the cluster. As in etcd, an expired CRL stays in force; metrics show its
 * expiry. Signatures are not verified, since the files are the operator's own.
 */
import type { X509Certificate } from 'node:crypto'
import type { Validity } from '../index.ts'

const LIST = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g

const SEQUENCE = 0x30
const INTEGER = 0x02
const UTC_TIME = 0x17
const GENERALIZED_TIME = 0x18
/** The longest chain of issuers that is followed. */
const MAX_CHAIN_DEPTH = 10

export type Revocations = {
  /** Serial numbers of revoked certificates, in lower-case hex without leading zeros. */
  readonly serials: ReadonlySet<string>
  /** The validity period of the CRL that expires first. */
  readonly validities: readonly Validity[]
}

export const NO_REVOCATIONS: Revocations = { serials: new Set(), validities: [] }

/** Parses the CRLs in PEM text. Throws if there is none, or a malformed one. */
export function readRevocations(text: string): Revocations {
  const lists = Array.from(text.matchAll(LIST), ([, base64 = '']) => readList(Buffer.from(base64, 'base64')))
  if (lists.length === 0) throw new Error('there is no list of revoked certificates (CRL) in PEM or DER')
  const validities = lists.flatMap(({ validity }) => validity ?? []).sort((a, b) => a.untilMs - b.untilMs)
  return { serials: new Set(lists.flatMap(({ serials }) => serials)), validities: validities.slice(0, 1) }
}

/** Whether a CRL lists the certificate or one of its issuers. */
export function isRevoked(certificate: X509Certificate, { serials }: Revocations): boolean {
  let next: X509Certificate | undefined = certificate
  for (let i = 0; i < MAX_CHAIN_DEPTH && next !== undefined; i++) {
    if (serials.has(serialOf(next.serialNumber))) return true
    next = next.issuerCertificate
  }
  return false
}

/** Normalizes a certificate serial number by removing leading zeros, in which encodings differ. */
function serialOf(hex: string): string {
  return hex.toLowerCase().replace(/^0+/, '')
}

type Element = { readonly tag: number; readonly content: Buffer; readonly rest: Buffer }

/** Reads the first element of DER. Throws a RangeError if it is incomplete. */
function read(bytes: Buffer): Element {
  const tag = bytes.readUInt8(0)
  const first = bytes.readUInt8(1)
  const isLong = first >= 0x80
  const start = isLong ? 2 + (first & 0x7f) : 2
  const end = start + (isLong ? bytes.readUIntBE(2, first & 0x7f) : first)
  if (end > bytes.length) throw new RangeError('the list of revoked certificates is truncated')
  return { tag, content: bytes.subarray(start, end), rest: bytes.subarray(end) }
}

function readList(der: Buffer): { readonly serials: readonly string[]; readonly validity: Validity | undefined } {
  let next = read(read(read(der).content).content)
  // A CRL's fields are: version (optional), algorithm, issuer, time of issue, time of expiry (optional), revoked
  // certificates.
  if (next.tag === INTEGER) next = read(next.rest)
  const begins = read(read(next.rest).rest)
  let { rest } = begins
  const second = rest.length === 0 ? undefined : read(rest)
  const untilMs = second && timeOf(second)
  if (second !== undefined && untilMs !== undefined) ({ rest } = second)
  const revoked = rest.length === 0 ? undefined : read(rest)
  const fromMs = timeOf(begins)
  return {
    serials: revoked?.tag === SEQUENCE ? serialsIn(revoked.content) : [],
    validity: fromMs === undefined || untilMs === undefined ? undefined : { of: 'revocations', fromMs, untilMs },
  }
}

function serialsIn(entries: Buffer): readonly string[] {
  const serials: string[] = []
  for (let rest = entries; rest.length > 0;) {
    const entry = read(rest)
    serials.push(serialOf(read(entry.content).content.toString('hex')))
    ;({ rest } = entry)
  }
  return serials
}

/** Reads `YYMMDDhhmmssZ` for the years 1950 to 2049, or the same with four digits for the year. */
function timeOf({ tag, content }: Element): number | undefined {
  if (tag !== UTC_TIME && tag !== GENERALIZED_TIME) return undefined
  const text = content.toString('latin1')
  const full = tag === UTC_TIME ? `${Number(text.slice(0, 2)) < 50 ? '20' : '19'}${text}` : text
  const timeMs = Date.parse(full.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6Z'))
  return Number.isNaN(timeMs) ? undefined : timeMs
}
