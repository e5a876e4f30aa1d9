// What JSX is made into. build.mjs chooses the short forms.
import { h, type ComponentChildren } from 'preact';

export { Fragment, h } from 'preact';
export const hBare = (type: string, ...children: ComponentChildren[]) => h(type, null, ...children);
export const hClass = (type: string, name: string, ...children: ComponentChildren[]) => h(type, { class: name }, ...children);
