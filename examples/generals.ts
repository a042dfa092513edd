/**
 * The Byzantine generals problem: all must attack or all retreat, while one is a traitor. Each lieutenant relays the
 * commander's order to the others and follows the majority. This program tries every possible lie: three generals can
 * be misled, four cannot (Lamport, Shostak and Pease, "The Byzantine Generals Problem", 1982).
 */
type Order = 'attack' | 'retreat'

const ORDERS: readonly Order[] = ['attack', 'retreat']
const COMMANDER = 0

/** Returns each lieutenant's decision. `lie` supplies every message that the traitor sends. */
function decide(generals: number, liar: number, lie: (to: number, about: number) => Order): Order[] {
  const lieutenants = Array.from({ length: generals - 1 }, (_, i) => i + 1)
  const heard = (by: number): Order => (liar === COMMANDER ? lie(by, COMMANDER) : 'attack')
  return lieutenants.map((self) => {
    const others = lieutenants.filter((other) => other !== self)
    const told = others.map((other) => (other === liar ? lie(self, other) : heard(other)))
    const votes = [heard(self), ...told].filter((order) => order === 'attack').length
    // Without a majority, the agreed default is to retreat.
    return votes > (generals - 1) / 2 ? 'attack' : 'retreat'
  })
}

/** Returns the first lie that makes honest lieutenants disagree, or disobey an honest commander. */
function find(generals: number): string | undefined {
  for (let liar = 0; liar < generals; liar++) {
    for (let lies = 0; lies < 2 ** generals; lies++) {
      const done = decide(generals, liar, (to) => ORDERS[(lies >> to) & 1] as Order)
      const honest = done.filter((_, i) => i + 1 !== liar)
      const isObeyed = liar === COMMANDER || honest.every((order) => order === 'attack')
      if (isObeyed && new Set(honest).size === 1) continue
      const what = liar === COMMANDER ? 'the commander lies' : `lieutenant ${liar} lies`
      return `${what}, and the honest ones ${honest.join(' and ')}`
    }
  }
  return undefined
}

for (const generals of [3, 4]) {
  const problem = find(generals)
  console.log(`${generals} generals: ${problem ?? 'whoever lies, and however, the honest ones agree'}`)
}
