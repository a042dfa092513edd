/** The password hashing interface. Hashing is slow, and never blocks a turn. */
export interface PasswordHashes {
  /** Hashes a password with a fresh random salt. Each increment of bcrypt's `cost` doubles the time. */
  hash(password: string, cost: number, done: (hash: string) => void): void
  matches(password: string, hash: string, done: (matches: boolean) => void): void
}
