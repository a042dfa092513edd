/** The password hashing interface. Hashing is slow, and never blocks a turn. */
export interface PasswordHashes {
  /** Each step of `cost` doubles the time. Each call draws a new salt, so two hashes of one password differ. */
  hash(password: string, cost: number, done: (hash: string) => void): void
  matches(password: string, hash: string, done: (matches: boolean) => void): void
}
