/** The timeline cursor: the step selected by mouse, touch or arrow keys. */
import type { RefObject, TargetedPointerEvent } from 'preact'
import { useState } from 'preact/hooks'
import type { Axis } from './axis.ts'

export type TimelineCursor = {
  /** Undefined if no step is selected. */
  readonly step: number | undefined
  readonly choose: (step: number | undefined) => void
  /** Pointer handlers for the element that wraps all rows. */
  readonly handlers: {
    readonly onPointerMove: (event: TargetedPointerEvent<HTMLElement>) => void
    readonly onPointerDown: (event: TargetedPointerEvent<HTMLElement>) => void
    readonly onPointerLeave: () => void
  }
}

/** `slider` must be as wide as the charts. */
export function useCursor(
  { fromMs, toMs }: Axis,
  steps: number,
  slider: RefObject<HTMLInputElement | null>,
  onMoment?: (atMs: number) => void,
): TimelineCursor {
  /** The hovered step, which overrides the selected one. */
  const [pointed, setPointed] = useState<number>()
  // The selection is stored as a timestamp, so that it scrolls with the axis.
  const [chosenMs, setChosenMs] = useState<number>()
  const stepMs = (toMs - fromMs) / steps
  const chosen = chosenMs === undefined || chosenMs < fromMs ? undefined : Math.floor((chosenMs - fromMs) / stepMs)
  const choose = (step: number | undefined): void => {
    const atMs = step === undefined ? undefined : fromMs + (step + 0.5) * stepMs
    setChosenMs(atMs)
    if (atMs !== undefined) onMoment?.(atMs)
  }
  const stepUnder = ({ target, clientX }: PointerEvent): number | undefined => {
    const box = slider.current?.getBoundingClientRect()
    if (box === undefined || !(target instanceof Element) || target.closest('.track') === null) return undefined
    return Math.min(steps - 1, Math.max(0, Math.floor(((clientX - box.left) / box.width) * steps)))
  }
  return {
    step: pointed ?? (chosen === undefined ? undefined : Math.min(steps - 1, chosen)),
    choose,
    handlers: {
      onPointerMove(event) {
        const under = stepUnder(event)
        if (event.pointerType === 'mouse') setPointed(under)
        else if (under !== undefined) choose(under)
      },
      onPointerDown(event) {
        const under = stepUnder(event)
        if (under === undefined) return
        // Focus the slider, so that arrow keys continue from here and the selection lasts until blur.
        event.preventDefault()
        slider.current?.focus({ preventScroll: true })
        choose(under)
      },
      onPointerLeave: () => setPointed(undefined),
    },
  }
}
