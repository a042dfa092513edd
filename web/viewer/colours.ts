/** Reads the style sheet's colours, because the canvas needs them as values. */
const NAMES = [
  'panel',
  'line',
  'text',
  'dim',
  'accent',
  'problem',
  'band',
  'stripe',
  'answered',
  'unknown',
  'log',
  'vote',
  'heartbeat',
  'read',
  'snapshot',
  'call',
  'other',
  'fault',
] as const

export type Colours = Readonly<Record<string, string>>

export function coloursOf(element: Element): Colours {
  const style = getComputedStyle(element)
  // The value of a custom property may contain light-dark() or other functions. The browser computes them only for a
  // real element.
  const probe = document.createElement('i')
  element.append(probe)
  const found = NAMES.map((name) => {
    probe.style.color = `var(--${name})`
    return [name, getComputedStyle(probe).color]
  })
  probe.remove()
  return { ...Object.fromEntries(found), font: style.fontFamily }
}
