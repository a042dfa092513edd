/**
 * The files and the cryptography of a link between sites. Start with `link-file.ts`.
 *
 * Guarantees: (1) a file with a secret has mode 600 and is never overwritten; (2) a bundle is inflated only after it is
 * authenticated, and only up to its limit. Never: uses an encryption key twice.
 */
export { createLinkCipher, linkIdOf } from './bundle-cipher.ts'
export type { Link, LinkKey } from './link-file.ts'
export { isSiteName, LINK_FILE, markerOf, newLinkKey, peerOf, readLink, readLinkKey, writeSecret } from './link-file.ts'
