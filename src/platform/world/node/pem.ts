/**
 * Normalizes certificate, key and CRL files to PEM for OpenSSL. CAs publish CRLs in DER, and Windows programs add a
 * byte-order mark that OpenSSL cannot parse.
 */
import { createPrivateKey, createPublicKey } from 'node:crypto'
import { fileText } from './text-file.ts'

export type PemPart = 'cert' | 'ca' | 'crl' | 'key' | 'publicKey'

/** Candidate PEM labels for a DER file. A key does not state its format, so each is tried. */
const LABELS: Readonly<Record<PemPart, readonly [string, ...string[]]>> = {
  cert: ['CERTIFICATE'],
  ca: ['CERTIFICATE'],
  crl: ['X509 CRL'],
  key: ['PRIVATE KEY', 'RSA PRIVATE KEY', 'EC PRIVATE KEY'],
  publicKey: ['PUBLIC KEY', 'RSA PUBLIC KEY', 'CERTIFICATE'],
}

const SEQUENCE = 0x30

/** Returns the contents of a file as PEM. What is neither PEM nor DER is returned as text, for OpenSSL to refuse. */
export function pemOf(part: PemPart, bytes: Uint8Array): string {
  const text = stripBoms(fileText(bytes))
  if (bytes[0] !== SEQUENCE || text.includes('-----BEGIN ')) return text
  const elements = elementsOf(Buffer.from(bytes))
  const [first, ...others] = LABELS[part]
  const asPem = (label: string): string => elements.map((der) => encode(label, der)).join('')
  const right = others.length === 0 ? first : LABELS[part].find((label) => isKey(part, asPem(label)))
  return elements.length === 0 ? text : asPem(right ?? first)
}

/** Removes all byte-order marks: concatenated PEM files can have them anywhere. */
export function stripBoms(text: string): string {
  return text.replaceAll('\uFEFF', '')
}

/** Splits concatenated DER elements. Returns none if one is truncated. */
function elementsOf(bytes: Buffer): readonly Buffer[] {
  const elements: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    const end = endOf(bytes, at)
    if (end === undefined) return bytes.toString('latin1', at).trim() === '' ? elements : []
    elements.push(bytes.subarray(at, end))
    at = end
  }
  return elements
}

/** Returns the end of the DER element at `at`, or undefined if it is invalid or truncated. */
function endOf(bytes: Buffer, at: number): number | undefined {
  const first = bytes[at + 1] ?? 0x80
  const size = first < 0x80 ? 0 : first & 0x7f
  if (bytes[at] !== SEQUENCE || first === 0x80 || size > 4 || at + 2 + size > bytes.length) return undefined
  const end = at + 2 + size + (size === 0 ? first : bytes.readUIntBE(at + 2, size))
  return end <= bytes.length ? end : undefined
}

function encode(label: string, der: Buffer): string {
  const lines = der.toString('base64').match(/.{1,64}/g) ?? []
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ''].join('\n')
}

function isKey(part: PemPart, pem: string): boolean {
  try {
    if (part === 'key') createPrivateKey(pem)
    else createPublicKey(pem)
    return true
  } catch {
    return false
  }
}
