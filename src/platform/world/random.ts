/** The randomness interface. In the simulator, all values derive from the seed. */
export interface Random {
  /** A number in [0, 1), for jitter. It is predictable, so never use it for secrets. */
  fraction(): number
  /** `count` random bytes for ids and keys. They are unpredictable, except in the simulator. */
  bytes(count: number): Uint8Array
}
