/**
 * The switches in the sources that `npm run mutate` tries: all changes are compiled into the same scripts, and only one
 * of them is on. So a process that has loaded the tests of a room can try one change after the other.
 */

/** No change has this number. */
const NONE = -1

let active = Number(process.env['SKEIN_CHANGE'] ?? NONE)
/** Nothing is noted while a change is on. */
let reached: Set<number> | undefined = active === NONE ? new Set() : undefined
const constants: (() => void)[] = []

/** Tells whether the change with this number is on. It is asked wherever the change makes a difference. */
export function isOn(change: number): boolean {
  reached?.add(change)
  return change === active
}

/** Stands before the name of a constant that is changed, to learn which tests use it. */
export function uses(...changes: readonly number[]): void {
  for (const change of changes) reached?.add(change)
}

/** Computes the constants of one module again whenever another change is on. */
export function onSwitch(compute: () => void): void {
  constants.push(compute)
}

/** Programs and threads that are started from now on have the same change. */
export function switchTo(change: number = NONE): void {
  active = change
  reached = undefined
  process.env['SKEIN_CHANGE'] = String(change)
  for (const compute of constants) compute()
}

/** Returns the changes whose places were reached since the last call, and begins anew. */
export function takeReached(): readonly number[] {
  const list = [...(reached ?? [])]
  reached = new Set()
  return list
}
