/** Fake password hashing for the simulator: insecure, and costing only simulated time. */
import { crc32, utf8 } from '../../platform/base/index.ts'
import type { PasswordHashes } from '../../platform/world/index.ts'

/** Roughly the time that bcrypt takes on a real server. */
export const HASH_MS = 80

export function fakeHashes(later: (done: () => void) => void): PasswordHashes {
  // In bcrypt's format, because servers accept no other from a restore.
  const hashOf = (password: string): string => `$2b$04$${crc32(utf8(password)).toString(16).padStart(53, '.')}`
  return {
    hash: (password, _cost, done) => later(() => done(hashOf(password))),
    matches: (password, hash, done) => later(() => done(hashOf(password) === hash)),
  }
}
