/**
 * Runtime switches for `npm run mutate` (mutant schemata): all mutations are compiled into the same scripts, and one is
 * active at a time. So a process can try many mutations without reloading its tests.
 */

/** Means that no mutation is active. */
const NONE = -1

let active = Number(process.env['SKEIN_CHANGE'] ?? NONE)
/** Coverage is recorded only while no mutation is active. */
let reached: Set<number> | undefined = active === NONE ? new Set() : undefined
const constants: (() => void)[] = []

/** Whether this mutation is active. Called at every mutation site. */
export function isOn(change: number): boolean {
  reached?.add(change)
  return change === active
}

/** Records a use of a mutated constant, to learn which tests depend on it. */
export function uses(...changes: readonly number[]): void {
  for (const change of changes) reached?.add(change)
}

/** Registers a callback that recomputes a module's constants whenever the active mutation changes. */
export function onSwitch(compute: () => void): void {
  constants.push(compute)
}

/** Activates a mutation, also for processes and threads started from now on. */
export function switchTo(change: number = NONE): void {
  active = change
  reached = undefined
  process.env['SKEIN_CHANGE'] = String(change)
  for (const compute of constants) compute()
}

/** Returns the mutations whose sites have run since the last call. */
export function takeReached(): readonly number[] {
  const list = [...(reached ?? [])]
  reached = new Set()
  return list
}
