// The rules of the web interface. tsc finds undefined names, and knows Node's globals.
import ui from '../../ui/eslint.config.js';

export default [...ui, { rules: { 'no-undef': 'off' } }];
