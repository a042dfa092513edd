/** Seeded cases for model tests whose choices depend on what has happened so far. `SKEIN_SEEDS` sets their number. */
import assert from 'node:assert/strict'
import { SEED } from './property-seed.testkit.ts'

/** The choices of one case. */
export class Dice {
  readonly seed: number
  #state: number
  readonly #decks = new Map<string, unknown[]>()

  constructor(seed: number) {
    this.seed = seed
    this.#state = seed
  }

  /** A Weyl sequence through MurmurHash3's finalizer, so that neighbouring seeds are unrelated. */
  fraction(): number {
    this.#state = (this.#state + 0x9e_37_79_b9) | 0
    const once = Math.imul(this.#state ^ (this.#state >>> 16), 0x85_eb_ca_6b)
    const twice = Math.imul(once ^ (once >>> 13), 0xc2_b2_ae_35)
    return ((twice ^ (twice >>> 16)) >>> 0) / 2 ** 32
  }

  /** Both bounds are included. */
  between(least: number, most: number): number {
    return least + Math.floor(this.fraction() * (most - least + 1))
  }

  chance(probability: number): boolean {
    return this.fraction() < probability
  }

  pick<const Choices extends readonly unknown[]>(...choices: Choices): Choices[number] {
    return choices[this.between(0, choices.length - 1)]
  }

  /** Picks without replacement until all have had their turn, so that a few costly draws reach every choice. */
  deal<const Choices extends readonly unknown[]>(...choices: Choices): Choices[number] {
    const name = choices.map(String).join()
    const deck = this.#decks.get(name) ?? []
    this.#decks.set(name, deck)
    if (deck.length === 0) deck.push(...choices)
    return deck.splice(this.between(0, deck.length - 1), 1)[0]
  }

  subset<T>(all: readonly T[], probability = 0.5): T[] {
    return all.filter(() => this.chance(probability))
  }

  list<T>(least: number, most: number, make: (index: number) => T): T[] {
    return Array.from({ length: this.between(least, most) }, (_, index) => make(index))
  }
}

export type Cases = {
  /** Selects the test file in `npm test`. */
  readonly word: string
  readonly count: number
  /** What the default seeds must reach, so that a generator cannot go blind unnoticed. */
  readonly reaches?: readonly string[]
}

export type Reach = (what: string) => void

export async function checkCases(
  { word, count, reaches = [] }: Cases,
  check: (dice: Dice, reach: Reach) => unknown,
): Promise<void> {
  const chosenCount = process.env['SKEIN_SEEDS']
  const missed = new Set(reaches)
  for (let seed = SEED; seed < SEED + Number(chosenCount ?? count); seed++) {
    try {
      await check(new Dice(seed), (what) => void missed.delete(what))
    } catch (cause) {
      throw new Error(`SKEIN_SEED=${seed} SKEIN_SEEDS=1 npm test -- ${word}`, { cause })
    }
  }
  if (SEED === 1 && chosenCount === undefined) assert.deepEqual([...missed], [], 'no case reaches these')
}
