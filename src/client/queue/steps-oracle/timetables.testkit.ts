/**
 * Random workflows whose events and deadlines each have a slot of time to themselves. Steps take no time in comparison, so
 * a prompt worker has exactly one possible outcome, which follows from the tree alone.
 */
import type { Dice } from '../../../platform/base/cases.testkit.ts'

/** An event creates a key, changes a record, deletes one, or creates a key that its wait consumes. */
export const EVENT_KINDS = ['created', 'changed', 'deleted', 'consumed'] as const

export type TimedWait = {
  readonly type: 'wait'
  readonly name: string
  readonly kind: (typeof EVENT_KINDS)[number] | 'timer'
  readonly slot: number
}

export type Timetable =
  | TimedWait
  /** It runs in the slot of the last wait before it. */
  | { readonly type: 'step'; readonly name: string; readonly slot: number }
  | { readonly type: 'sequence' | 'all' | 'race'; readonly name: string; readonly parts: readonly Timetable[] }

export function endOf(node: Timetable): number {
  if ('slot' in node) return node.slot
  return (node.type === 'race' ? Math.min : Math.max)(...node.parts.map(endOf))
}

export function waitsIn(node: Timetable): readonly TimedWait[] {
  if (node.type === 'wait') return [node]
  return node.type === 'step' ? [] : node.parts.flatMap(waitsIn)
}

/** The steps that a prompt worker commits. With `onlyWinners`, not those of a branch that later loses. */
export function promptSteps(
  node: Timetable,
  onlyWinners: boolean = false,
  until: number = Infinity,
): readonly string[] {
  if ('slot' in node) return node.type === 'step' && node.slot <= until ? [node.name] : []
  if (node.type !== 'race') return node.parts.flatMap((part) => promptSteps(part, onlyWinners, until))
  const branches = node.parts.filter((part) => !onlyWinners || endOf(part) === endOf(node))
  return branches.flatMap((part) => promptSteps(part, onlyWinners, Math.min(until, endOf(node))))
}

/** The step `from`, the rest of its branch, and what follows each join. Empty if the step is not in this node. */
export function dependentSteps(node: Timetable, from: string): readonly string[] {
  if ('slot' in node) return node.name === from ? [from] : []
  const found = node.parts.map((part) => dependentSteps(part, from))
  const at = found.findIndex(({ length }) => length > 0)
  const rest = node.type === 'sequence' && at >= 0 ? node.parts.slice(at + 1) : []
  return [...found.flat(), ...rest.flatMap((part) => promptSteps(part))]
}

export function drawTimetable(dice: Dice): Timetable {
  const taken = new Set<number>()
  let names = 0
  const name = (): string => `n${names++}`
  const wait = (after: number): Timetable => {
    let slot = after + dice.between(1, 3)
    while (taken.has(slot)) slot++
    taken.add(slot)
    return { type: 'wait', name: name(), kind: dice.pick('timer', 'timer', ...EVENT_KINDS), slot }
  }
  const sequence = (after: number, depth: number, startsWithWait: boolean): Timetable => {
    const parts = startsWithWait ? [wait(after)] : []
    const now = (): number => Math.max(after, ...parts.map(endOf))
    const step = (): number => parts.push({ type: 'step', name: name(), slot: now() })
    for (let left = dice.between(1, 2); left > 0; left--) {
      step()
      const type = depth === 0 ? dice.pick('wait', 'none', 'none') : dice.pick('wait', 'race', 'race', 'all')
      if (type === 'wait') parts.push(wait(now()))
      if (type === 'race' || type === 'all') {
        const branch = (): Timetable => sequence(now(), dice.pick(0, depth - 1), type === 'race' || dice.chance(0.5))
        parts.push({ type, name: name(), parts: [branch(), branch()] })
      }
    }
    step()
    return { type: 'sequence', name: name(), parts }
  }
  return sequence(0, 2, false)
}
