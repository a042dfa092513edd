/**
 * Parses a lifecycle rule's filter. Conditions may appear in the rule, its `Filter` and the filter's `And`. Some
 * clients (older minio-go) use several at once, and all apply.
 */
import { childOf, type Element } from '../xml.ts'

export const CONDITIONS = ['Prefix', 'ObjectSizeGreaterThan', 'ObjectSizeLessThan'] as const
const CONTAINERS: ReadonlySet<string> = new Set(['Filter', 'And'])

/**
 * The XML elements that can hold a lifecycle rule's conditions: the rule, its `Filter` and the filter's `And`,
 * outermost first.
 */
const containersOf = (element: Element): readonly Element[] => [
  element,
  ...element.children.filter(({ name }) => CONTAINERS.has(name)).flatMap(containersOf),
]

/** Every occurrence of one filter condition, such as `Prefix`, in a lifecycle rule. */
export const conditionsOf = (rule: Element, name: (typeof CONDITIONS)[number]): readonly Element[] =>
  containersOf(rule).flatMap(({ children }) => children.filter((child) => child.name === name))

/** A lifecycle rule's innermost filter element, the only one that Skein up to 0.4.0 reads. */
function innermostOf(rule: Element): Element {
  const filter = childOf(rule, 'Filter')
  return filter === undefined ? rule : (childOf(filter, 'And') ?? filter)
}

/** Whether a lifecycle rule has conditions outside its innermost filter element, which Skein up to 0.4.0 ignores. */
export const hasOuterConditions = (rule: Element): boolean =>
  CONDITIONS.some((name) =>
    conditionsOf(rule, name).some((condition) => condition !== childOf(innermostOf(rule), name)),
  )

/** A rule's distinct non-empty prefixes. The first one applies: the innermost, as in Skein up to 0.4.0. */
export function prefixesOf(rule: Element): readonly string[] {
  const all = [childOf(innermostOf(rule), 'Prefix'), ...conditionsOf(rule, 'Prefix')]
  return Array.from(new Set(all.map((condition) => condition?.text ?? ''))).filter((prefix) => prefix !== '')
}

/** Whether a stored rule has a filter whose meaning is unknown, such as `<Filter>tmp/</Filter>`. */
export const isUnreadable = (rule: Element): boolean =>
  containersOf(rule).some(({ text }) => text.trim() !== '') ||
  conditionsOf(rule, 'Prefix').some(({ children }) => children.length > 0)

/**
 * Moves all of a lifecycle rule's conditions into one filter element, so that older servers select the same objects.
 */
export function withOneFilter(rule: Element): Element {
  if (!hasOuterConditions(rule)) return rule
  const conditions = CONDITIONS.flatMap((name) => conditionsOf(rule, name).find(({ text }) => text !== '') ?? [])
  const children = conditions.length > 1 ? [{ name: 'And', text: '', children: conditions }] : conditions
  const others = rule.children.filter(({ name }) => name !== 'Filter' && name !== 'Prefix')
  return { ...rule, children: [...others, { name: 'Filter', text: '', children }] }
}
