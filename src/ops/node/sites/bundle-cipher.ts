/**
 * The envelope of a bundle: magic, version and a random salt, all authenticated, then the deflated content under
 * AES-256-GCM and its tag. Each file has its own key, derived from the salt, so the nonce can be zero.
 */
import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { err, failure, ok, startsWith, utf8, type Result } from '../../../platform/base/index.ts'
import { MAX_BUNDLE_BYTES, type LinkCipher } from '../../sites/index.ts'
import { peerOf, type Link, type LinkKey } from './link-file.ts'

const MAGIC = utf8('SKEINBDL')
const VERSION = 1
const SALT_BYTES = 32
const HEADER_BYTES = MAGIC.length + 1 + SALT_BYTES
const TAG_BYTES = 16
const NONCE = new Uint8Array(12)

/** HKDF-SHA256. Site names contain no spaces, so the context is unambiguous. */
function derive({ secret, marker }: LinkKey, salt: Uint8Array, ...purpose: readonly string[]): Buffer {
  return Buffer.from(
    hkdfSync('sha256', Buffer.from(secret, 'hex'), salt, ['skein site', marker, ...purpose].join(' '), 32),
  )
}

/** Names the link's directory at the carrier, so that links can share one, also after a change of keys. */
export const linkIdOf = (key: LinkKey): string => derive(key, new Uint8Array(0), 'link').toString('hex', 0, 8)

const refusal = (reason: string): Result<never> => err(failure('invalid-request', reason))

export function createLinkCipher(link: Link): LinkCipher {
  const { self } = link
  const peer = peerOf(link)
  const nameKey = derive(link, new Uint8Array(0), 'names', self)
  return {
    seal(content) {
      const salt = randomBytes(SALT_BYTES)
      const header = Buffer.concat([MAGIC, Uint8Array.of(VERSION), salt])
      const cipher = createCipheriv('aes-256-gcm', derive(link, salt, 'bundle', self, peer), NONCE).setAAD(header)
      return Buffer.concat([header, cipher.update(deflateRawSync(content)), cipher.final(), cipher.getAuthTag()])
    },
    open(file) {
      if (!startsWith(file, MAGIC)) return refusal('it is not a bundle')
      if (file.length < HEADER_BYTES + TAG_BYTES) return refusal('it is truncated')
      const version = file[MAGIC.length]
      if (version !== VERSION) return refusal(`it has the format ${version}: upgrade Skein here, unless it is damaged`)
      const header = file.subarray(0, HEADER_BYTES)
      const key = derive(link, header.subarray(-SALT_BYTES), 'bundle', peer, self)
      const decipher = createDecipheriv('aes-256-gcm', key, NONCE, { authTagLength: TAG_BYTES })
      decipher.setAAD(header).setAuthTag(file.subarray(-TAG_BYTES))
      const deflated = decipher.update(file.subarray(HEADER_BYTES, -TAG_BYTES))
      try {
        decipher.final()
      } catch {
        return refusal('it fails authentication: it is damaged, or belongs to another link or direction')
      }
      try {
        return ok(inflateRawSync(deflated, { maxOutputLength: MAX_BUNDLE_BYTES }))
      } catch (error) {
        const isBomb = (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'
        return refusal(isBomb ? `it inflates to more than ${MAX_BUNDLE_BYTES} bytes` : 'it cannot be inflated')
      }
    },
    tag: (name) => createHmac('sha256', nameKey).update(name).digest('hex').slice(0, 16),
  }
}
