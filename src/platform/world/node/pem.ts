/**
 * Normalizes certificate, key and CRL files to PEM for OpenSSL. CAs publish CRLs in DER, and Windows programs add a
 * byte-order mark that OpenSSL cannot parse.
 */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { asBytes, documentText, plainText } from '../../base/index.ts'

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
/** White space that an editor may have appended to DER. */
const MAX_TRAILING_BYTES = 1_024
const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----/g
const CERTIFICATE = /-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]*-----END \1-----/g
const CERTIFICATE_START = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----/g
const BASE64 = /^[A-Za-z0-9+/]+=*$/
/** The start of a PKCS #7 ContentInfo: the OID of signedData (RFC 2315, section 14). */
const SIGNED_DATA = Buffer.from('06092a864886f70d010702', 'hex')
/** The tag of `content` in a ContentInfo, and of `certificates` in a SignedData. */
const CONTEXT_0 = 0xa0

/**
 * Returns the contents of a file as PEM. It may be PEM, DER or PKCS #7, or one of them in base64, as in a kubeconfig.
 * Anything else is returned as text, for `pemProblem` or OpenSSL to refuse.
 */
export function pemOf(part: PemPart, bytes: Uint8Array): string {
  const text = documentText(bytes)
  if (text.includes('-----BEGIN')) return tidyPem(text)
  const digits = text.replaceAll(/\s/g, '')
  const binary = BASE64.test(digits) ? Buffer.from(digits, 'base64') : Buffer.from(bytes)
  if (binary.includes('-----BEGIN ')) return tidyPem(binary.toString())
  const elements = binary[0] === SEQUENCE ? elementsOf(binary).flatMap((der) => certificatesOf(der) ?? der) : []
  const [first, ...others] = LABELS[part]
  const asPem = (label: string): string => elements.map((der) => encode(label, der)).join('')
  const matching = others.length === 0 ? first : LABELS[part].find((label) => isKey(part, asPem(label)))
  return elements.length === 0 ? text : asPem(matching ?? first)
}

/** Returns an option such as `tls.ca` as text. Like Node.js, it takes text, bytes, or a list of these. */
export function pemOfOption(part: PemPart, given: unknown): string | undefined {
  if (given === undefined || given === null) return undefined
  if (typeof given === 'string') return given
  const bytes = asBytes(given)
  const list = Array.isArray(given) ? given.map((one) => pemOfOption(part, one)) : []
  // An empty string would mean that the option is not given, and so trust the system's CAs.
  return (bytes === undefined ? list.join('\n') : pemOf(part, bytes)) || 'not PEM'
}

/**
 * Lays out each PEM block as OpenSSL needs it, which ignores one that is indented, or on one line as in JSON. A
 * truncated block stays, so that a half-written file is still refused.
 */
export function tidyPem(text: string): string {
  return plainText(text).replaceAll(BLOCK, (block, label: string, body: string, at: number, all: string) => {
    const digits = body.replaceAll(/\s|\\[rn]/g, '')
    if (!BASE64.test(digits)) return block
    const certificates =
      label === 'PKCS7' || label === 'CMS' ? certificatesOf(Buffer.from(digits, 'base64')) : undefined
    const blocks = certificates?.map((der) => encode('CERTIFICATE', der)).join('') ?? wrap(label, digits)
    const before = at === 0 || all[at - 1] === '\n' ? '' : '\n'
    return `${before}${all[at + block.length] === '\n' ? blocks.trimEnd() : blocks}`
  })
}

/** Says why PEM text is useless as this part, as the end of a sentence about its file. Undefined if it is usable. */
export function pemProblem(part: PemPart, pem: string): string | undefined {
  if (pem.includes('-\0-\0-\0')) return 'is UTF-16: save it as UTF-8'
  if (part === 'crl') return pem.includes('-----BEGIN X509 CRL-----') ? undefined : 'has no CRL in PEM or DER format'
  // The first certificate is the holder's own, so none of a chain may be skipped.
  if (part === 'cert' && damagedCertificatesIn(pem) > 0) return 'has a certificate that is damaged or truncated'
  if (part === 'cert' || part === 'ca')
    return readableCertificates(pem).length > 0 ? undefined : 'has no certificate in PEM or DER format that can be read'
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(pem)) return 'is encrypted: decrypt it with openssl pkey'
  return isKey(part, pem) ? undefined : `has no ${part === 'key' ? 'private' : 'public'} key in PEM or DER format`
}

/** The certificates that parse. Node.js silently ignores all CAs after the first that does not. */
export function readableCertificates(pem: string): readonly string[] {
  return (pem.match(CERTIFICATE) ?? []).filter((block) => {
    try {
      return new X509Certificate(block).raw.length > 0
    } catch {
      return false
    }
  })
}

export function damagedCertificatesIn(pem: string): number {
  return (pem.match(CERTIFICATE_START) ?? []).length - readableCertificates(pem).length
}

/** Returns the certificates of a PKCS #7 bundle, or undefined if the element is something else. */
function certificatesOf(der: Buffer): readonly Buffer[] | undefined {
  const [type, content] = childrenOf(der)
  if (type?.equals(SIGNED_DATA) !== true) return undefined
  const [signedData] = childrenOf(content)
  return childrenOf(childrenOf(signedData).find((field) => field[0] === CONTEXT_0))
}

function childrenOf(element: Buffer | undefined): readonly Buffer[] {
  const first = element?.[1]
  if (element === undefined || first === undefined) return []
  return elementsOf(element.subarray(2 + (first < 0x80 ? 0 : first & 0x7f)))
}

/** Splits concatenated DER elements. Returns none if one is truncated. */
function elementsOf(bytes: Buffer): readonly Buffer[] {
  const elements: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    if (bytes.length - at <= MAX_TRAILING_BYTES && bytes.toString('latin1', at).trim() === '') break
    const end = endOf(bytes, at)
    if (end === undefined) return []
    elements.push(bytes.subarray(at, end))
    at = end
  }
  return elements
}

/** Returns the end of the DER element at `at`, or undefined if it is invalid or truncated. */
function endOf(bytes: Buffer, at: number): number | undefined {
  const first = bytes[at + 1] ?? 0x80
  const size = first < 0x80 ? 0 : first & 0x7f
  if (first === 0x80 || size > 4 || at + 2 + size > bytes.length) return undefined
  const end = at + 2 + size + (size === 0 ? first : bytes.readUIntBE(at + 2, size))
  return end <= bytes.length ? end : undefined
}

function encode(label: string, der: Buffer): string {
  return wrap(label, der.toString('base64'))
}

function wrap(label: string, base64: string): string {
  const lines = base64.match(/.{1,64}/g) ?? []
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
